/** A loopback TCP proxy whose connections can go silent, as when a firewall forgets them. */

export class SilentProxy implements Disposable {
  readonly #listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  readonly port = this.#listener.addr.port;
  readonly #sockets: Deno.Conn[] = [];
  readonly #silent = new Set<Deno.Conn>();

  constructor(targetPort: number) {
    void Array.fromAsync(this.#listener, async (front) => {
      const back = await Deno.connect({ hostname: "127.0.0.1", port: targetPort });
      this.#sockets.push(front, back);
      void Promise.allSettled([this.#forward(front, back), this.#forward(back, front)]);
    }).catch(() => {});
  }

  /** Drops all further bytes of the present connections. New connections work. */
  silence(): void {
    for (const socket of this.#sockets) this.#silent.add(socket);
  }

  [Symbol.dispose](): void {
    for (const one of [this.#listener, ...this.#sockets]) one[Symbol.dispose]();
  }

  async #forward(from: Deno.Conn, to: Deno.Conn): Promise<void> {
    const writer = to.writable.getWriter();
    for await (const chunk of from.readable) if (!this.#silent.has(from)) await writer.write(chunk);
  }
}
