/**
 * The site that `deno task docs` builds. The Markdown is written for GitHub, and this file adapts the site to it:
 * docs/README.md is the home page and gives the navigation, and links are relative to the files in the repository.
 */

import { readFileSync } from "node:fs";
import { posix, relative, resolve, sep } from "node:path";

const repository = resolve(import.meta.dirname, "../..");
const read = (path) => readFileSync(resolve(repository, path), "utf8");

/** Returns the place on the site of a Markdown file of the repository. */
function pageOf(path) {
  return path === "README.md" ? "about.md" : path.replace(/^docs\//, "").replace(/README\.md$/, "index.md");
}

/** Makes a group of each heading of the index, and an entry of each item in its lists. */
function sidebar() {
  const sections = [];
  let group;
  for (
    const [, level, heading, text, link] of read("docs/README.md").matchAll(/^(###?) (.+)|^- \[(.+?)\]\((.+?)\)/gm)
  ) {
    if (level === "##") sections.push(group = { text: heading, items: [] });
    else if (level === "###") sections.at(-1).items.push(group = { text: heading, collapsed: true, items: [] });
    else group.items.push({ text, link: `/${pageOf(posix.join("docs", link))}` });
  }
  return sections;
}

/** Points relative links at the site's pages. The site has no source files, so a link to one shows its path instead. */
function resolveLinks({ tokens, env }) {
  for (const { children } of tokens) {
    for (const [at, token] of (children ?? []).entries()) {
      if (token.type !== "link_open" || /^([a-z]+:|#)/.test(token.attrGet("href"))) continue;
      const [file, anchor] = token.attrGet("href").split("#");
      const path = relative(repository, resolve(env.realPath ?? env.path, "..", file)).replaceAll(sep, "/");
      if (path.endsWith(".md")) {
        token.attrSet("href", `/${pageOf(path)}${anchor ? `#${anchor}` : ""}`);
        continue;
      }
      const end = children.slice(at).find(({ type }) => type === "link_close");
      Object.assign(token, { type: "text", content: "" });
      Object.assign(end, { type: "html_inline", content: ` (<code>${path}</code>)` });
    }
  }
}

/** Lets long names of settings and metrics wrap after a dot or an underscore, so that tables fit the page. */
function wrapLongNames({ renderer: { rules } }) {
  const render = rules.code_inline;
  rules.code_inline = (...args) =>
    render(...args).replace(/[\w.]{24,}/g, (name) => name.replace(/(?<=[a-z])[._]/gi, "$&<wbr>"));
}

export default {
  title: "kaas",
  description: "A Kafka-compatible broker whose partitions live on one shared volume",
  srcDir: "..",
  srcExclude: ["data/**", "release/**", "deploy/npm/**", "tests/clients/**"],
  rewrites: pageOf,
  ignoreDeadLinks: "localhostLinks",
  head: [["link", { rel: "icon", href: "data:," }], ["style", {}, read("docs/.vitepress/style.css")]],
  markdown: {
    // The same anchors as on GitHub.
    anchor: { slugify: (heading) => heading.toLowerCase().replace(/[^\w -]/g, "").replaceAll(" ", "-") },
    attrs: { disable: true },
    config(markdown) {
      markdown.core.ruler.push("resolve_links", resolveLinks);
      wrapLongNames(markdown);
    },
  },
  themeConfig: {
    nav: [
      { text: "About", link: "/about" },
      { text: "Quick start", link: "/getting-started/quick-start" },
      { text: "How it works", link: "/concepts/how-kaas-works" },
      { text: "Commands", link: "/reference/commands" },
      { text: "Settings", link: "/reference/settings" },
    ],
    sidebar: sidebar(),
    outline: [2, 3],
    search: { provider: "local", options: { detailedView: true } },
  },
  vite: {
    // Pages outside docs/ would not find the packages in docs/node_modules.
    plugins: [{
      name: "find-vue",
      resolveId(id) {
        return /^vue($|\/)/.test(id) ? this.resolve(id, resolve(repository, "docs/README.md")) : null;
      },
    }],
    // The search index is one large file, which loads on the first search.
    build: { chunkSizeWarningLimit: 2000 },
  },
};
