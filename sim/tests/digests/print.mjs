// Usage: node print.mjs digests.wasm
// Prints what `main.rs` prints on other targets.
import { readFile } from "node:fs/promises";

const { instance } = await WebAssembly.instantiate(await readFile(process.argv[2]));
/** @type {{ run_count: () => number, run_digest: (index: number) => bigint }} */
const { run_count, run_digest } = instance.exports;
for (let index = 0; index < run_count(); index++) {
  console.log(index.toString(), BigInt.asUintN(64, run_digest(index)).toString(16));
}
