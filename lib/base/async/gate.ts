/** A point at which work waits while anybody holds it. */

export class Gate {
  /** Null while the gate is open. Check it again after waiting: another hold may have begun. */
  opened: Promise<unknown> | null = null;

  /** Closes the gate until `released`, which must not reject, and all earlier holds have resolved. */
  hold(released: Promise<void>): void {
    const opened: Promise<void> = Promise.all([this.opened, released]).then(() => {
      if (this.opened === opened) this.opened = null;
    });
    this.opened = opened;
  }
}
