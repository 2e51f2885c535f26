/** Reads the repository's Markdown files, for the tests that check them or run their commands. */

import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { readSource, repositoryFolder } from "./source_files.ts";

const CODE_BLOCK = /^( *)```(\w*)\n(.*?)^\1```/gms;

/** Returns the paths of the Markdown files at the top of the repository, and anywhere under these folders. */
export function markdownFiles(...folders: string[]): string[] {
  const filesIn = (folder: string): string[] =>
    [...Deno.readDirSync(`${repositoryFolder}${folder}`)].flatMap(({ name, isDirectory }) => {
      if (!isDirectory) return name.endsWith(".md") ? [join(folder, name)] : [];
      return folder === "." || name === "node_modules" || name.startsWith(".") ? [] : filesIn(join(folder, name));
    });
  return [".", ...folders].flatMap(filesIn).sort();
}

/** Returns the contents of the fenced blocks in a language, without the indentation of a surrounding list. */
export function codeBlocks(text: string, language: string): string[] {
  return [...text.matchAll(CODE_BLOCK)].filter((match) => match[2] === language)
    .map(([, indentation, , code]) => code.replace(new RegExp(`^${indentation}`, "gm"), ""));
}

/** Returns the commands in the `sh` blocks. One that is continued with backslashes has several lines. */
export function commandsIn(text: string): string[] {
  return codeBlocks(text, "sh").join("").split(/(?<!\\)\n/).filter((line) => line !== "");
}

/** Returns the text under a heading of the second level. */
export function sectionOf(path: string, heading: string): string {
  const section = readSource(path).split(/^## /m).find((text) => text.startsWith(`${heading}\n`));
  assert.ok(section !== undefined, `${path} has no section "${heading}"`);
  return section;
}

/** Returns the relative links and images of a file whose target file or heading does not exist. */
export function brokenLinksOf(path: string): string[] {
  return Array.from(proseOf(path).matchAll(/\]\((?![a-z]+:)([^)]+)\)/g), ([, link]) => link).filter((link) => {
    const [file, anchor] = link.split("#");
    const target = file === "" ? path : join(dirname(path), file);
    return !existsSync(`${repositoryFolder}${target}`) || (anchor !== undefined && !anchorsOf(target).includes(anchor));
  });
}

/** Returns the anchor that GitHub and the site give a heading. */
export function anchorOf(heading: string): string {
  return heading.toLowerCase().replace(/[^\w -]/g, "").replaceAll(" ", "-");
}

/** Escapes plain text for a paragraph or a table cell. Leaves code in backticks alone, and marks flags as code. */
export function fromPlainText(text: string): string {
  const escaped = (part: string) =>
    part.replace(/[\\<*[]|(?<![a-z\d])_/gi, "\\$&").replace(/(?<![\w-])--[a-z][a-z-]*/g, "`$&`");
  return text.split(/(`[^`]*`)/).map((part, at) => at % 2 === 0 ? escaped(part) : part).join("").replaceAll("|", "\\|");
}

function anchorsOf(path: string): string[] {
  return Array.from(proseOf(path).matchAll(/^#+ (.+)$/gm), ([, heading]) => anchorOf(heading));
}

function proseOf(path: string): string {
  return readSource(path).replace(CODE_BLOCK, "");
}
