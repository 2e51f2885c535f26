/** How the operations of `api.ts` are defined. */

import * as z from "zod";
import type { ClusterClient } from "../../../../network/client/cluster_client.ts";
import { describeClusterRequest, describeClusterResponse } from "../../../../protocol/messages/describe_cluster.ts";
import { operationBits } from "../../../../security/authorization/acl.ts";
import { type Plan } from "../../../operations/changes/plan.ts";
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

/** Fits a string of Kafka's protocol. */
export const text = z.string().max(8000);
export const index = z.int32().nonnegative();
export const offset = z.int().nonnegative();
export const topicPartition = { topic: text, partition: index };

/**
 * An array schema that stops at the first invalid item. Zod's own reports every invalid item, and those errors can take
 * a thousand times the memory of the input.
 */
export function list<T>(item: z.ZodType<T>) {
  return z.unknown().array().transform((all, context) => {
    const items: T[] = [];
    for (const one of all) {
      const { data, error } = item.safeParse(one);
      if (error) {
        const [{ message, path }] = error.issues;
        context.addIssue({ code: "custom", message, path: [items.length, ...path] });
        return z.NEVER;
      }
      items.push(data);
    }
    return items;
  });
}

/** Names and their values; see {@link list}. */
export const textsByName = z.record(z.string(), z.unknown()).transform((all): unknown[] => Object.entries(all))
  .pipe(list(z.tuple([text, text]))).transform((pairs) => Object.fromEntries(pairs));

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
