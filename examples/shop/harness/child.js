// A child process that can be stopped, or killed and started again. It exits by itself if its parent dies.

import { fork } from 'node:child_process';
import { once } from 'node:events';

export class Child {
  /** The port that the process listens on; undefined while it is down or starting. */
  port;
  /** Resolves when a service has registered its address. */
  registered;
  #process;

  /** `onCall` receives the outside calls that the process reports. */
  constructor(name, script, onCrash, onCall) {
    this.name = name;
    this.script = script;
    this.onCrash = onCrash;
    this.onCall = onCall;
  }

  /** Resolves with the message that the process sends when it listens. A restart uses the settings of the first start. */
  start(settings = this.settings) {
    this.settings = settings;
    // Other users of the machine can read a process's arguments, so the token goes in the environment.
    const { token, ttlMs, ...rest } = settings;
    const env = { ...process.env, KVORUM_TOKEN: token, SHOP_TTL_MS: ttlMs };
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
    child.on('message', ({ call }) => call !== undefined && this.onCall(call));
    const messageWith = (field) =>
      new Promise((resolve) => child.on('message', (message) => field in message && resolve(message)));
    this.registered = messageWith('isRegistered');
    return messageWith('port').then((message) => {
      if (!child.killed) this.port = message.port;
      return message;
    });
  }

  /** Asks the process to finish its work, and waits until it has exited. */
  async stop() {
    this.#process.kill('SIGTERM');
    const [code, signal] = await once(this.#process, 'exit');
    if (code !== 0) throw new Error(`${this.name} exited with ${signal ?? code} after SIGTERM`);
  }

  async kill() {
    this.port = undefined;
    if (this.#process?.kill('SIGKILL')) await once(this.#process, 'exit');
  }
}
