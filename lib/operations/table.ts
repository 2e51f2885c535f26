/**
 * The operations that kaas has beyond Kafka's APIs. The broker's handlers, the client's calls and the console's types all
 * follow from this table. Times are in ms since 1970.
 */

import type * as z from "zod";
import { administration } from "./administration.ts";
import type { Unchanging } from "./declaration.ts";
import { measurements } from "./measurements.ts";
import { recovery } from "./recovery.ts";

export const operations = { ...measurements, ...administration, ...recovery };

export type OperationName = keyof typeof operations;
type InputSchema<Name extends OperationName> = z.ZodObject<(typeof operations)[Name]["input"]>;

/** What a client sends. */
export type Input<Name extends OperationName> = Unchanging<z.input<InputSchema<Name>>>;
/** That input as its handler gets it, with the defaults. */
export type Order<Name extends OperationName> = Unchanging<z.output<InputSchema<Name>>>;
export type Output<Name extends OperationName> = Unchanging<z.output<(typeof operations)[Name]["output"]>>;
