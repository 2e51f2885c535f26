/** The platforms for which Deno's makers publish a binary, by the names that kaas's Maven artifacts give them. */

export interface Platform {
  /** As in `Launcher.java`. */
  readonly name: string;
  readonly npmPackage: string;
  /** As in `Deno.build.target`. */
  readonly target: string;
  /** The condition of a Maven profile. */
  readonly os: string;
}

export const PLATFORMS: readonly Platform[] = [
  {
    name: "linux-x64",
    npmPackage: "@deno/linux-x64-glibc",
    target: "x86_64-unknown-linux-gnu",
    os: "<name>linux</name><arch>amd64</arch>",
  },
  {
    name: "linux-arm64",
    npmPackage: "@deno/linux-arm64-glibc",
    target: "aarch64-unknown-linux-gnu",
    os: "<name>linux</name><arch>aarch64</arch>",
  },
  {
    name: "macos-x64",
    npmPackage: "@deno/darwin-x64",
    target: "x86_64-apple-darwin",
    os: "<family>mac</family><arch>x86_64</arch>",
  },
  {
    name: "macos-arm64",
    npmPackage: "@deno/darwin-arm64",
    target: "aarch64-apple-darwin",
    os: "<family>mac</family><arch>aarch64</arch>",
  },
  {
    name: "windows-x64",
    npmPackage: "@deno/win32-x64",
    target: "x86_64-pc-windows-msvc",
    os: "<family>windows</family><arch>amd64</arch>",
  },
  {
    name: "windows-arm64",
    npmPackage: "@deno/win32-arm64",
    target: "aarch64-pc-windows-msvc",
    os: "<family>windows</family><arch>aarch64</arch>",
  },
];
