// A child process that can be killed and started again. It exits by itself if its parent dies.

import { fork } from 'node:child_process';
import { once } from 'node:events';

export class Child {
  /** The port that the process listens on; undefined while it is down or starting. */
  port;
  #process;

  constructor(name, script, onCrash) {
    this.name = name;
    this.script = script;
    this.onCrash = onCrash;
  }

  /** Resolves with the message that the process sends when it listens. A restart uses the settings of the first start. */
  start(settings = this.settings) {
    this.settings = settings;
    // Other users of the machine can read a process's arguments, so the token goes in the environment.
    const { token, ...rest } = settings;
    const env = { ...process.env, KVORUM_TOKEN: token };
    // In its own process group, the child survives Ctrl-C and can finish the open orders.
    const child = fork(this.script, [JSON.stringify({ name: this.name, ...rest })], {
      env,
      detached: process.platform !== 'win32',
    });
    this.#process = child;
    child.on('exit', (code, signal) => {
      this.port = undefined;
      if (!child.killed) this.onCrash(new Error(`${this.name} exited unexpectedly with ${signal ?? code}`));
    });
    return once(child, 'message').then(([message]) => {
      if (!child.killed) this.port = message.port;
      return message;
    });
  }

  async kill() {
    this.port = undefined;
    if (this.#process?.kill('SIGKILL')) await once(this.#process, 'exit');
  }
}
