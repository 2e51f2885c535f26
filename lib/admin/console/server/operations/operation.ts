/** How the operations of `api.ts` are defined. */

import * as z from "zod";
import type { ClusterClient } from "../../../../network/client/cluster_client.ts";
import { list, text } from "../../../../operations/declaration.ts";
import { describeClusterRequest, describeClusterResponse } from "../../../../protocol/messages/describe_cluster.ts";
import { operationBits } from "../../../../security/authorization/acl.ts";
import type { Plan } from "../../../operations/changes/plan.ts";
import type { Changes, Input, Output, Queries, Right } from "../../api.ts";
import type { ConsoleUser } from "../console_user.ts";

type Run<In, Out> = (input: In, client: ClusterClient, consoleUser: ConsoleUser) => Out | Promise<Out>;

export interface Query<In, Out> {
  readonly input: z.ZodType;
  readonly run: Run<In, Out>;
}

export interface Change<In> {
  readonly input: z.ZodType;
  readonly plan: Run<In, Plan<unknown>>;
}

export type Operations =
  & { [Name in Exclude<keyof Queries, "may">]: Query<Input<Name>, Output<Name>> }
  & { [Name in keyof Changes]: Change<Changes[Name]> };

type InputOf<Shape extends z.ZodRawShape> = z.infer<z.ZodObject<Shape>>;

export function query<Shape extends z.ZodRawShape, Out>(shape: Shape, run: Run<InputOf<Shape>, Out>) {
  return { input: z.object(shape), run };
}

/** @param plan what it pins must fit `shape`, since the page sends that back */
export function change<Shape extends z.ZodRawShape>(shape: Shape, plan: Run<InputOf<Shape>, Plan<unknown>>) {
  return { input: z.object(shape), plan };
}

export const offset = z.int().nonnegative();

/** Names and their values; see {@link list}. */
export const textsByName = z.record(z.string(), z.unknown()).transform((all): unknown[] => Object.entries(all))
  .pipe(list(z.tuple([text, text])) as z.ZodType<[string, string][], unknown[]>).transform((pairs) =>
    Object.fromEntries(pairs)
  );

/** Decodes a set of authorized operations (KIP-430). */
export function rightsOf(bits: number, { home }: ConsoleUser): Right[] {
  const changing: Right[] = home.isReadOnly ? [] : ["Write", "Delete", "Alter", "AlterConfigs"];
  return (["Read", "Describe", "DescribeConfigs", ...changing] as const).filter((right) => bits & operationBits(right));
}

export async function describeCluster(client: ClusterClient, consoleUser: ConsoleUser) {
  const request = { includeClusterAuthorizedOperations: true, includeFencedBrokers: false };
  const reply = await client.any(describeClusterRequest, describeClusterResponse, request);
  return { clusterId: reply.clusterId, rights: rightsOf(reply.clusterAuthorizedOperations, consoleUser) };
}

export function byName(a: { readonly name: string }, b: { readonly name: string }): number {
  return a.name < b.name ? -1 : 1;
}
