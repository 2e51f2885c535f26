/** npm runs this in its clone of the repository when it installs kaas from a git URL. */

import { rmSync } from "node:fs";
import { PREPARED_FOLDER, writeContents } from "./contents.ts";

rmSync(PREPARED_FOLDER, { recursive: true, force: true });
await writeContents(PREPARED_FOLDER);
