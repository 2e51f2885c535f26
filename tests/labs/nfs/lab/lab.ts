/** A Linux NFS server and its clients, each with a kernel of its own; see README.md. */

import { fileURLToPath } from "node:url";

const script = fileURLToPath(new URL("nfs-lab", import.meta.url));

/** Where each client has the export, and where the server keeps it. */
export const MOUNT = "/mnt/nfs";

export interface LabOptions {
  /** At most 9. Default: 3. */
  readonly clients?: number;
  /** Mount options. Default: `nfsvers=4.1`. */
  readonly mount?: string;
  /** The size of the export, such as `64M`. */
  readonly disk?: string;
  /** The memory of each client, such as `2G`. */
  readonly memory?: string;
  /** The server's lease and grace time. Default: 90. */
  readonly leaseSeconds?: number;
  /** Gives all guests the kernel of Debian unstable, instead of that of this machine's Debian. */
  readonly kernel?: "current";
  /** Default: Linux's server. */
  readonly server?: "ganesha";
  /** For Linux's server, which grants delegations by default. */
  readonly delegations?: "off";
  /** Gives the export timestamps of whole seconds. By default, they advance with the ticks of the server's kernel. */
  readonly timestamps?: "seconds";
}

type Environment = Record<string, string>;

/** One machine of the lab. */
export class Guest {
  /** Whether the guest has power and its link to the storage. */
  isHealthy = true;

  /** @param host the IP address at which this machine and the other guests reach the guest */
  constructor(readonly name: string, readonly host: string, private readonly environment: Environment) {}

  /** Starts a program in the guest, with piped output. The child exits with the program, or when the power is cut. */
  spawn(...command: string[]): Deno.ChildProcess {
    return spawn(this.environment, "run", this.name, ...command);
  }

  /** Runs a shell script, and returns its output. @throws if the script fails */
  sh(script: string): Promise<string> {
    return outputOf(this.spawn("sh", "-ec", script));
  }

  /** `off` and `on` switch the power. `cut` silently drops all packets of the storage network, until `heal`. */
  async turn(action: "off" | "on" | "cut" | "heal"): Promise<void> {
    this.isHealthy = false;
    await outputOf(spawn(this.environment, action, this.name));
    this.isHealthy = action === "on" || action === "heal";
  }

  /** Returns how many NFS operations of each name this client has sent since it booted. */
  async operations(): Promise<Map<string, number>> {
    const table = (await outputOf(this.spawn("cat", "/proc/self/mountstats"))).split("per-op statistics")[1];
    return new Map(table.matchAll(/^\s+([A-Z_]+): (\d+)/gm).map(([, name, count]) => [name, Number(count)]));
  }
}

/** A running lab. It is taken down on disposal, or when this process dies. */
export class Lab implements AsyncDisposable {
  private constructor(
    readonly server: Guest,
    readonly clients: readonly Guest[],
    private readonly environment: Environment,
    private readonly reaper: Deno.ChildProcess,
  ) {}

  static async up(options: LabOptions = {}): Promise<Lab> {
    const { clients = 3, mount, disk, memory, leaseSeconds, kernel, server, delegations, timestamps } = options;
    const env = {
      NFS_LAB: crypto.randomUUID().slice(0, 8),
      // Hides the guests from the test runner's signals: a guest's kernel traces its processes, and they must not stop.
      KAAS_TEST_JOB: "",
      ...mount && { NFS_LAB_MOUNT: mount },
      ...disk && { NFS_LAB_DISK: disk },
      ...memory && { NFS_LAB_MEMORY: memory },
      ...kernel && { NFS_LAB_KERNEL: kernel },
      ...server && { NFS_LAB_SERVER: server },
      ...delegations && { NFS_LAB_DELEGATIONS: "0" },
      ...timestamps && { NFS_LAB_TIMESTAMPS: timestamps },
      ...leaseSeconds && { NFS_LAB_LEASE: String(leaseSeconds) },
    };
    const args = ["sh", "-c", 'cat; "$0" down', script];
    const reaper = new Deno.Command("setsid", { args, env, stdin: "piped" }).spawn();
    const subnet = await outputOf(spawn(env, "up", String(clients)));
    const guests = Array.from({ length: clients }, (_, i) => new Guest(`c${i + 1}`, `${subnet}.${i + 1}`, env));
    return new Lab(new Guest("server", `${subnet}.100`, env), guests, env, reaper);
  }

  /** Adds `ms` to each round trip to the server. */
  async delay(ms: number): Promise<void> {
    await outputOf(spawn(this.environment, "delay", String(ms)));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.reaper.stdin.close();
    await this.reaper.status;
  }
}

function spawn(env: Environment, ...args: string[]): Deno.ChildProcess {
  return new Deno.Command(script, { args, env, stdin: "null", stdout: "piped", stderr: "piped" }).spawn();
}

/** Returns what a child prints, trimmed. @throws with its output if the child fails */
export async function outputOf(child: Deno.ChildProcess): Promise<string> {
  const { code, stdout, stderr } = await child.output();
  const [out, error] = [stdout, stderr].map((bytes) => new TextDecoder().decode(bytes).trim());
  if (code !== 0) throw new Error(`exit code ${code} in the lab: ${error}\n${out}`);
  return out;
}
