/** Converts ACLs and filters from and to the fields of the ACL APIs. */

import { type Acl, type AclFilter, operationCodes, patternCodes, permissionCodes, resourceCodes } from "./acl.ts";

/** In a filter, the code that matches every value. */
const ANY = 1;
const filterPatternCodes = { ...patternCodes, match: 2 };

export interface WireAcl {
  readonly resourceType: number;
  readonly resourceName: string;
  readonly patternType: number;
  readonly principal: string;
  readonly host: string;
  readonly operation: number;
  readonly permissionType: number;
}

export interface WireFilter {
  readonly resourceTypeFilter: number;
  readonly resourceNameFilter: string | null;
  readonly patternTypeFilter: number;
  readonly principalFilter: string | null;
  readonly hostFilter: string | null;
  readonly operation: number;
  readonly permissionType: number;
}

export function aclToWire({ type, name, patternType, principal, host, operation, permission }: Acl): WireAcl {
  return {
    resourceType: resourceCodes[type],
    resourceName: name,
    patternType: patternCodes[patternType],
    principal,
    host,
    operation: operationCodes[operation],
    permissionType: permissionCodes[permission],
  };
}

/** Returns null if a code is unknown, or only valid in filters. */
export function aclFromWire({ principal, host, resourceName: name, ...codes }: WireAcl): Acl | null {
  const type = nameOf(resourceCodes, codes.resourceType);
  const patternType = nameOf(patternCodes, codes.patternType);
  const operation = nameOf(operationCodes, codes.operation);
  const permission = nameOf(permissionCodes, codes.permissionType);
  if (!type || !patternType || !operation || !permission) return null;
  return { principal, host, type, name, patternType, operation, permission };
}

export function filterToWire(
  { type, name, patternType, principal, host, operation, permission }: AclFilter,
): WireFilter {
  return {
    resourceTypeFilter: type ? resourceCodes[type] : ANY,
    resourceNameFilter: name ?? null,
    patternTypeFilter: patternType ? filterPatternCodes[patternType] : ANY,
    principalFilter: principal ?? null,
    hostFilter: host ?? null,
    operation: operation ? operationCodes[operation] : ANY,
    permissionType: permission ? permissionCodes[permission] : ANY,
  };
}

/** Returns null if a code is unknown. */
export function filterFromWire(wire: WireFilter): AclFilter | null {
  const filter = {
    type: nameOf(resourceCodes, wire.resourceTypeFilter),
    name: wire.resourceNameFilter ?? undefined,
    patternType: nameOf(filterPatternCodes, wire.patternTypeFilter),
    principal: wire.principalFilter ?? undefined,
    host: wire.hostFilter ?? undefined,
    operation: nameOf(operationCodes, wire.operation),
    permission: nameOf(permissionCodes, wire.permissionType),
  };
  const isExact = Object.entries(filterToWire(filter)).every(([key, value]) => wire[key as keyof WireFilter] === value);
  return isExact ? filter : null;
}

function nameOf<Name extends string>(codes: Record<Name, number>, code: number): Name | undefined {
  return (Object.keys(codes) as Name[]).find((name) => codes[name] === code);
}
