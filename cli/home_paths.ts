/** Gives `~` its usual meaning in the paths that no shell has expanded: in files, variables and `--flag=~/a`. */

import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import { UsageError } from "../lib/base/command_errors.ts";

type Environment = Readonly<Record<string, string>>;

const PATH_VARIABLE = /^KAAS_(DATA|CONFIG|CLIENT_(CONFIG|\w+_FILE|TLS_\w+))$/;
const PATH_SETTING = /^log\.dirs$|\.location$/;
/** How the help names a flag's value or an argument that is a path. */
const PATH_NAME = /(^|<)(FILE|DIR|CSV|JSON)\d?(>|$)/;

/** Expands `~` in the value of a broker's or client's setting, if that is a path. @throws {UsageError} */
export function settingWithHome(name: string, value: string, environment: Environment): string {
  return PATH_SETTING.test(name) ? listWithHome(value, environment) : value;
}

/** Expands `~` in kaas's variables that hold paths. @throws {UsageError} */
export function variablesWithHome(environment: Environment): Environment {
  const expanded = (name: string, value: string) => PATH_VARIABLE.test(name) ? listWithHome(value, environment) : value;
  return Object.fromEntries(Object.entries(environment).map(([name, value]) => [name, expanded(name, value)]));
}

/** Expands `~` in the flags and arguments of a parsed command that are paths. @throws {UsageError} */
export function expandHomeIn(command: CommandUnknownOpts, environment: Environment): void {
  const expanded = (value: unknown): unknown =>
    Array.isArray(value) ? value.map(expanded) : typeof value === "string" ? withHome(value, environment) : value;
  for (const option of command.options.filter(({ flags }) => PATH_NAME.test(flags))) {
    const name = option.attributeName();
    if (command.getOptionValue(name) !== undefined) {
      command.setOptionValue(name, expanded(command.getOptionValue(name)));
    }
  }
  const values: unknown[] = command.processedArgs;
  command.registeredArguments.forEach((argument, at) => {
    if (PATH_NAME.test(argument.name())) values[at] = expanded(values[at]);
  });
}

function listWithHome(paths: string, environment: Environment): string {
  return paths.split(",").map((path) => withHome(path, environment)).join();
}

function withHome(path: string, { HOME, USERPROFILE }: Environment): string {
  return path.replace(/^\s*~(?=[/\\]|$)/, () => {
    const home = HOME || USERPROFILE;
    if (!home) throw new UsageError([`${path}: ~ needs the variable HOME; write the whole path`]);
    return home;
  });
}
