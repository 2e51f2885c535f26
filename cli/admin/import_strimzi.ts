/** `kaas import-strimzi`: converts exported Strimzi resources. It contacts no cluster. */
import { Command } from "@commander-js/extra-typings";
import { CommandFailure } from "../../lib/base/command_errors.ts";
import { errorText } from "../../lib/base/observability/logger.ts";
import type { CommandContext } from "../command_context.ts";

/** The YAML parser needs several hundred times as much memory. */
const MAX_FILE_MIB = 4;

export function importStrimziCommand({ terminal, readTextFile }: CommandContext) {
  return new Command("import-strimzi")
    .description("Print Strimzi's KafkaTopics and KafkaUsers as kaas resources.")
    .argument("<FILE>", "YAML or JSON, as kubectl get prints it")
    .option("--cluster <NAME>", "name of the kaas cluster", "kaas")
    .action(async (file, { cluster }) => {
      // In a bundle, the dynamic import of a CommonJS package has only a default export.
      const { parseAllDocuments, stringify, visit } = (await import("yaml")).default;
      const { depthProblem } = await import("../config_file.ts");
      const { convertStrimzi } = await import("../../lib/kubernetes/operator/strimzi.ts");
      try {
        // Kubernetes reads YAML 1.1, in which `no` is a boolean. Settings have up to 64 bits.
        const format = { version: "1.1", intAsBigInt: true } as const;
        const text = await readTextFile(file, MAX_FILE_MIB);
        const problem = depthProblem(text);
        if (problem !== null) throw new Error(problem);
        // The search for repeated keys takes quadratic time. As with kubectl, the last one counts.
        const documents = parseAllDocuments(text, { ...format, uniqueKeys: false }).map((document) => {
          if (document.errors.length > 0) throw document.errors[0];
          visit(document, {
            Scalar(_, node) {
              // The library takes `e2` for a number, and knows dates and base 60. To Kubernetes, all these are text.
              const isText = Number.isNaN(node.value) || node.value instanceof Date || node.format === "TIME";
              if (isText) node.value = node.source;
            },
          });
          return document.toJS();
        });
        const resources = convertStrimzi(documents, cluster, (note) => terminal.err(`${note}\n`));
        terminal.out(resources.map((resource) => stringify(resource, format)).join("---\n"));
      } catch (error) {
        throw new CommandFailure(`${file}: ${errorText(error, { forPeople: true })}`);
      }
    });
}
