// Runs TypeScript 7, which compiles several times faster than version 6. ESLint and the tests that import the compiler
// still need version 6. Both packages install a command `tsc`, and the package manager decides which of them gets that name.

await import(new URL('bin/tsc', import.meta.resolve('typescript-7/package.json')).href);
