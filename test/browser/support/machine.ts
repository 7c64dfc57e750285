// Somebody's computer, on which the commands that the pages show are run.
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { expect } from '@playwright/test';

export class Machine {
  output = '';
  private readonly running: ChildProcess[] = [];

  constructor(readonly home: string) {
    mkdirSync(home, { recursive: true });
  }

  write(name: string, content: string | Buffer): void {
    writeFileSync(path.join(this.home, name), content, { mode: 0o755 });
  }

  // For a command that keeps running. `typed` is what its user enters.
  start(command: string, typed = ''): ChildProcess {
    const inherited = Object.entries(process.env).filter(([name]) => !/^(PG|XDG_|FED_)|_proxy$/i.test(name));
    const child = spawn('/bin/sh', ['-ec', command], { cwd: this.home, env: { ...Object.fromEntries(inherited), HOME: this.home }, detached: true });
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (data: Buffer) => (this.output += data.toString()));
    child.stdin.on('error', () => undefined); // it need not read
    child.stdin.end(`${typed}\n`);
    this.running.push(child);
    return child;
  }

  async run(command: string, typed = ''): Promise<void> {
    const [status] = await once(this.start(command, typed), 'close');
    expect(status, `${command}\n${this.output}`).toBe(0);
  }

  async stop(): Promise<void> {
    for (const child of this.running.filter(({ exitCode, signalCode }) => exitCode === null && signalCode === null)) {
      const closed = once(child, 'close');
      process.kill(-child.pid!, 'SIGTERM');
      await closed;
    }
  }
}
