// Checks that the symbols which comments and READMEs quote exist, so that a rename cannot leave the old name behind.
//
// A symbol is a name in backticks, such as `flush`, `flush()` or `Store.flush`. The check compares words and does not
// resolve them, because a type check would take many times as long. It therefore misses a dead name that other code
// happens to use.

import { posix } from 'node:path';
import type { Page } from './structure.js';

/** Names from outside the repository. To quote another one, add it here. */
const externalNames: ReadonlySet<string> = new Set(
  [
    // JavaScript and Node
    'async await catch finally instanceof new null this throw undefined using',
    'allowPartialTrustChain createConnection sendTrailers tracePromise',
    // Libraries
    'aiohttp generateMask hasMany paranoid_checks ws',
    // Protocols and their specifications
    'canceled connection keyIdentifier lastApplied minReadySeconds oneof X509_supported_extension',
    // System calls and programs
    'actionlint flock fpath micromamba PIPE_BUF podman pread sudo',
    // Variables of the shell scripts
    'KVORUM_TEST_ENGINE KVORUM_TEST_IMAGES',
  ].flatMap((names) => names.split(' ')),
);

const comment = /^[ \t]*(?:\/\/|\/?\*[* \n/]).*|[ \t]\/\/ .*/gm;
const word = /[A-Za-z_]\w*/g;
const quotedSymbol = /`(#?[A-Za-z_]\w*(?:\.#?[A-Za-z_]\w*)*)(?:\([^`]*\))?`/g;
const fileExtension = /\.(tsx?|js|cjs|json|md|ya?ml|pem|key|crt|log|tmp|ldb|kvb|age|css|html|proto|sh)$/;
const relativeImport = /from '(\.[^']+)\.js'/g;
const exportedName = /^export (?:async )?(?:const|function\*?) (\w+)/gm;
const typeDeclaration = /\b(?:class|interface) (\w+)/g;
/** A top-level declaration, a member, or a string of one word. Locals and parameters are private to their file. */
const sharedName =
  /^(?:export )?(?:async )?(?:const|let|function\*?) (\w+)|\b(?:readonly|private|get) (\w+)|^ +(?:async )?(\w+)\??[(<:]|\.#?(\w+)|'(\w+)'/gm;

/**
 * Reports the quoted symbols in the comments of `sources` and in `readmes` that do not exist.
 *
 * - Any file may quote an export, a public name that `manual` quotes, and a name from itself or a file that it imports.
 * - A file in src may also quote a camel-case name from its top-level directory, and a plain word from its own
 *   directory. In a wider scope, most old names would be found by accident.
 * - Other names, such as those of types and environment variables, may come from any file. So may those in tests.
 * - The member of a class or an interface must occur in the file that declares that type, or in a file that it imports.
 */
export function checkSymbols(sources: readonly Page[], readmes: readonly Page[], manual: readonly Page[]): string[] {
  const index = new NameIndex(sources, manual);
  return [...sources, ...readmes].flatMap(({ path, text }) =>
    text.split('\n').flatMap((line, lineIndex) => {
      if (!line.includes('`')) return [];
      const prose = path.endsWith('.md') ? line : (`${line}\n`.match(comment)?.[0] ?? '');
      return captures(prose, quotedSymbol)
        .filter((symbol) => !fileExtension.test(symbol) && !index.hasSymbol(symbol, path))
        .map((symbol) => `${path}:${lineIndex + 1}: there is no symbol ${symbol}`);
    }),
  );
}

/** The text of the one group that takes part in each match. */
function captures(text: string, pattern: RegExp): string[] {
  return [...text.matchAll(pattern)].map(([, ...groups]) => groups.find((group) => group !== undefined) ?? '');
}

interface FileNames {
  /** The file without its comments. */
  readonly code: string;
  readonly words: ReadonlySet<string>;
  sharedNames?: ReadonlySet<string>;
}

class NameIndex {
  private readonly filesByPath = new Map<string, FileNames>();
  private readonly pathsByTypeName = new Map<string, string[]>();
  private readonly allWords = new Set<string>();
  /** The words that any file may quote: external, exported and public names, and the names of directories. */
  private readonly commonWords = new Set<string>(externalNames);

  constructor(sources: readonly Page[], manual: readonly Page[]) {
    for (const { path, text } of sources) {
      const code = text.replace(comment, '');
      const words = new Set(code.match(word));
      this.filesByPath.set(path, { code, words });
      for (const name of words) this.allWords.add(name);
      for (const name of posix.dirname(path).split('/')) this.commonWords.add(name);
      if (path.startsWith('src/')) for (const name of captures(code, exportedName)) this.commonWords.add(name);
      for (const name of captures(code, typeDeclaration))
        this.pathsByTypeName.set(name, [...(this.pathsByTypeName.get(name) ?? []), path]);
    }
    for (const { text } of manual) {
      const quoted = text.match(/`[^`\n]+`/g)?.join(' ');
      for (const name of quoted?.match(word) ?? []) this.commonWords.add(name);
    }
  }

  hasSymbol(symbol: string, path: string): boolean {
    const [first = '', ...members] = symbol.match(word) ?? [];
    const [firstMember] = members;
    if (firstMember === undefined) return this.hasName(first, path);
    const typePaths = this.pathsByTypeName.get(first);
    if (typePaths !== undefined) return typePaths.some((typePath) => this.isInFileOrImports(firstMember, typePath));
    if (first in globalThis) return true;
    // Any module may add a field to the details of an error.
    if (first === 'details') return this.allWords.has(firstMember);
    return this.allWords.has(first) && members.every((name) => this.hasName(name, path));
  }

  private hasName(name: string, path: string): boolean {
    if (this.commonWords.has(name) || name in globalThis || this.isInFileOrImports(name, path)) return true;
    if (!path.startsWith('src/') || !/^[a-z][A-Za-z]*$/.test(name)) return this.allWords.has(name);
    const directory = /[A-Z]/.test(name) ? path.split('/', 2).join('/') : posix.dirname(path);
    const isNear = (other: string): boolean => other.startsWith(`${directory}/`) && this.isSharedBy(name, other);
    return [...this.filesByPath.keys()].some(isNear);
  }

  private isInFileOrImports(name: string, path: string): boolean {
    const file = this.filesByPath.get(path);
    if (file === undefined) return false;
    const isImported = (specifier: string): boolean =>
      this.isSharedBy(name, posix.join(posix.dirname(path), `${specifier}.ts`));
    return file.words.has(name) || captures(file.code, relativeImport).some(isImported);
  }

  private isSharedBy(name: string, path: string): boolean {
    if (posix.parse(path).name === name) return true;
    const file = this.filesByPath.get(path);
    if (file?.words.has(name) !== true) return false;
    file.sharedNames ??= new Set(captures(file.code, sharedName));
    return file.sharedNames.has(name);
  }
}
