/** A real S3 server: SeaweedFS, as `tests/clients/install s3-tools` installs it, with one bucket and one user. */

import { AwsClient } from "aws4fetch";
import { installedFolder } from "../clients/toolchain.ts";
import { type Temporary, temporaryFolder } from "../volumes/temporary_folder.ts";
import { until } from "./broker_process.ts";
import { freePort } from "./ports.ts";

export const s3Keys = { accessKeyId: "kaas", secretAccessKey: "a secret of the tests" };

/** Returns the path of `weed` or `rclone`; null if they are not installed, which is reported once. */
export function s3Tool(name: string): string | null {
  const folder = installedFolder("s3-tools");
  return folder && `${folder}/bin/${name}`;
}

export class S3Server implements AsyncDisposable {
  readonly url = "s3://backups";
  readonly #ports = { master: freePort(), volume: freePort(), filer: freePort(), s3: freePort() };
  readonly endpoint = `http://127.0.0.1:${this.#ports.s3}`;
  /** The environment variables with which kaas reaches this server. */
  readonly environment = {
    AWS_ENDPOINT_URL: this.endpoint,
    AWS_ACCESS_KEY_ID: s3Keys.accessKeyId,
    AWS_SECRET_ACCESS_KEY: s3Keys.secretAccessKey,
  };
  #child: Deno.ChildProcess | null = null;

  private constructor(private readonly folder: Temporary) {}

  static async start(dir?: string): Promise<S3Server> {
    const server = new S3Server(temporaryFolder({ dir }));
    await server.restart().catch(async (error) => {
      await server[Symbol.asyncDispose]();
      throw error;
    });
    return server;
  }

  /** Starts the process on the same data and ports. Resolves when it stores objects. */
  async restart(): Promise<void> {
    // Each SeaweedFS component also listens 10,000 ports higher.
    const ports = Object.entries(this.#ports).map(([part, port]) => `-${part}.port=${port}`);
    this.#child = new Deno.Command(s3Tool("weed")!, {
      args: [
        ...[`-logdir=${this.folder.path}`, "server", "-s3", "-ip=127.0.0.1", `-dir=${this.folder.path}`, ...ports],
        ...["-master.peers=none", "-s3.port.iceberg=0", "-volume.max=100", "-volume.minFreeSpace=0"],
      ],
      env: this.environment,
      ...{ cwd: this.folder.path, stdin: "null", stdout: "null", stderr: "null" } as const,
    }).spawn();
    const client = new AwsClient({ ...s3Keys, service: "s3", region: "us-east-1", retries: 0 });
    const put = async (path: string, body?: string) => {
      const response = await client.fetch(`${this.endpoint}/${path}`, { method: "PUT", body });
      await response.bytes();
      return response.ok;
    };
    // The first object may be accepted some 10 s before any other.
    const isReady = async () =>
      (await Array.fromAsync(["", "/ready/1", "/ready/2"], (key) => put(`backups${key}`, key)))[2];
    await until(() => isReady().catch(() => false), "SeaweedFS", 120_000);
  }

  signal(signal: "SIGSTOP" | "SIGCONT"): void {
    this.#child!.kill(signal);
  }

  async kill(): Promise<void> {
    this.#child?.kill("SIGKILL");
    await this.#child?.status;
    this.#child = null;
    for (const [part, port] of Object.entries(this.#ports)) {
      for (const name of [port, `grpc-${port + 10_000}`]) {
        await Deno.remove(`/tmp/seaweedfs-${part}-${name}.sock`).catch(() => {});
      }
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.kill();
    this.folder.remove();
  }
}

/**
 * Fakes the services that issue credentials for AWS roles. `ways` has the environment variables for each kind of role,
 * keyed by a string that the role's last request in `asked` must contain.
 */
export function roleServices() {
  const folder = temporaryFolder();
  // The tests of the executable read the token as another user.
  Deno.chmodSync(folder.path, 0o755);
  const tokenFile = `${folder.path}/token`;
  Deno.writeTextFileSync(tokenFile, "the-token", { mode: 0o644 });
  const granted = {
    AccessKeyId: s3Keys.accessKeyId,
    SecretAccessKey: s3Keys.secretAccessKey,
    Token: "",
    Expiration: "2999-01-01T00:00:00Z",
  };
  const asked: string[] = [];
  const aws = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, async (request) => {
    asked.push(`${request.url} ${await request.text()}`);
    if (request.url.endsWith("/role")) return Response.json(granted);
    if (request.method !== "POST") return new Response("role");
    const element = (text: string, name: string) => `<${name}>${text}</${name}>`;
    const fields = Object.entries(granted).map(([name, text]) => element(text, name)).join("");
    return new Response(
      ["Credentials", "AssumeRoleWithWebIdentityResult", "AssumeRoleWithWebIdentityResponse"].reduce(element, fields),
    );
  });
  const address = `http://127.0.0.1:${aws.addr.port}`;
  const ways: Record<string, Record<string, string>> = {
    "WebIdentityToken=the-token": {
      AWS_WEB_IDENTITY_TOKEN_FILE: tokenFile,
      AWS_ROLE_ARN: "arn:aws:iam::1:role/kaas",
      AWS_ENDPOINT_URL_STS: address,
    },
    "/container/role": { AWS_CONTAINER_CREDENTIALS_FULL_URI: `${address}/container/role` },
    "/security-credentials/role": { AWS_EC2_METADATA_SERVICE_ENDPOINT: address },
  };
  return { address, ways, asked, [Symbol.asyncDispose]: () => aws.shutdown().then(() => folder.remove()) };
}
