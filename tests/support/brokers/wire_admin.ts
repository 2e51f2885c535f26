/** `kaas admin` against a {@link WireBroker}. */

import { run } from "../processes/command_line.ts";
import type { WireBroker } from "./wire_broker.ts";

/** Runs a command whose arguments are separated by spaces. */
export function admin(wire: WireBroker, command: string) {
  return run(["admin", ...command.split(" "), "--bootstrap", `127.0.0.1:${wire.port}`]);
}
