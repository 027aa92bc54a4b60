/**
 * Streams the text of a log from a file or standard input. Compression is detected from the magic bytes, not
 * from the file name. Memory use is constant, however large the content is.
 */
import { createReadStream } from "node:fs";
import { pipeline } from "node:stream";
import { createGunzip, createZstdDecompress } from "node:zlib";
import { quotePath } from "../../../config/tool.ts";
import { fail, formatFileError } from "../../../terminal/run.ts";
import { createDecoder, formatInputName, STDIN } from "../../../terminal/text.ts";

interface Compression {
  readonly name: string;
  readonly magic: string;
  /** Absent if the format is only recognized. */
  readonly decompress?: (bytes: AsyncIterable<Buffer>) => AsyncIterable<Buffer>;
  /** The shell command that decompresses the format to standard output. */
  readonly command: string;
}

const COMPRESSIONS: readonly Compression[] = [
  { name: "gzip", magic: "1f8b", decompress: gunzip, command: "gzip -dc" },
  { name: "zstd", magic: "28b52ffd", decompress: decompressZstd, command: "zstd -dc" },
  // pzstd starts its files with a skippable frame.
  { name: "zstd", magic: "502a4d18", decompress: decompressZstd, command: "zstd -dc" },
  { name: "bzip2", magic: "425a68", command: "bzip2 -dc" },
  { name: "xz", magic: "fd377a585a", command: "xz -dc" },
  { name: "zip", magic: "504b0304", command: "unzip -p" },
];
/** The read size. With the default of 64 KB, waiting for the next chunk takes longer than parsing it. */
const CHUNK_BYTES = 262_144;
/** Enough bytes to include the signature of a tar archive. */
const HEAD_BYTES = 262;
/** Allows for a .gz file that was compressed again in transit. */
const LAYERS_MAX = 2;

/**
 * Yields the text chunk by chunk. Exits if it cannot be read to the end. `describePosition` supplies the
 * position for that error message.
 */
export async function* readLogText(path: string, describePosition: () => string): AsyncGenerator<string> {
  const layers: Compression[] = [];
  let bytes: AsyncIterable<Buffer> =
    path === STDIN ? process.stdin : createReadStream(path, { highWaterMark: CHUNK_BYTES });
  try {
    for (;;) {
      const { head, all } = await peek(bytes);
      bytes = all;
      const compression = layers.length < LAYERS_MAX ? detectCompression(head) : undefined;
      if (compression === undefined) {
        rejectBinaryFormats(path, head, layers);
        const decoder = createDecoder(head);
        for await (const chunk of bytes) {
          yield decoder.decode(chunk, { stream: true });
        }
        yield decoder.decode();
        return;
      }
      if (compression.decompress === undefined) {
        rejectCompression(path, compression);
      }
      layers.push(compression);
      bytes = compression.decompress(bytes);
    }
  } catch (error) {
    // Only I/O and decompression errors have a `code`. Rethrow all others.
    if (!(error instanceof Error && "code" in error)) {
      throw error;
    }
    fail(describeReadError(path, error, layers.at(-1), describePosition()));
  }
}

/** Errors from both the source and the decompressor surface through the returned stream. */
function gunzip(bytes: AsyncIterable<Buffer>): AsyncIterable<Buffer> {
  return pipeline(bytes, createGunzip(), () => {});
}

/** Node reads several frames since version 26.10. Without the option, a damaged header would silently end the log. */
function decompressZstd(bytes: AsyncIterable<Buffer>): AsyncIterable<Buffer> {
  return pipeline(bytes, createZstdDecompress({ rejectGarbageAfterEnd: true }), () => {});
}

const detectCompression = (head: Buffer): Compression | undefined =>
  COMPRESSIONS.find(({ magic }) => head.toString("hex", 0, magic.length / 2) === magic);

function rejectCompression(path: string, { name, command }: Compression): never {
  const file = path === STDIN ? "FILE" : quotePath(path);
  return fail(
    `${formatInputName(path)} is compressed with ${name}. Decompress it first: ${command} ${file} | npx --no-install onecount replay -`,
  );
}

/** Exits for binary formats, which would otherwise produce an error for every line. */
function rejectBinaryFormats(path: string, head: Buffer, layers: readonly Compression[]): void {
  if (head.toString("latin1", 257, 262) === "ustar") {
    const file = path === STDIN ? "FILE" : quotePath(path);
    // tar cannot detect the compression of a pipe, and not every tar has a flag for zstd.
    const steps = layers.map(({ command }, index) => (index === 0 ? `${command} ${file}` : command));
    const extract = [...steps, `tar -xOf ${steps.length === 0 ? file : "-"}`].join(" | ");
    fail(
      `${formatInputName(path)} is a tar archive. Extract it first: ${extract} | npx --no-install onecount replay -`,
    );
  }
  if (head.toString("latin1", 0, 4) === "PAR1") {
    fail(`${formatInputName(path)} is a Parquet file. Export it as CSV or JSON.`);
  }
}

/** Returns the first bytes of a stream, and a stream that still yields all of its bytes. */
async function peek(bytes: AsyncIterable<Buffer>): Promise<{ head: Buffer; all: AsyncIterable<Buffer> }> {
  const rest = bytes[Symbol.asyncIterator]();
  const first: Buffer[] = [];
  let length = 0;
  while (length < HEAD_BYTES) {
    const { value, done } = await rest.next();
    if (done) {
      break;
    }
    first.push(value);
    length += value.length;
  }
  async function* all(): AsyncGenerator<Buffer> {
    try {
      yield* first;
      for (;;) {
        const { value, done } = await rest.next();
        if (done) {
          return;
        }
        yield value;
      }
    } finally {
      await rest.return?.();
    }
  }
  return { head: Buffer.concat(first).subarray(0, HEAD_BYTES), all: all() };
}

function describeReadError(
  path: string,
  error: Error & { code?: unknown },
  compression: Compression | undefined,
  position: string,
): string {
  const code = String(error.code);
  if (compression === undefined || !/^(?:Z_|ZSTD_|ERR_TRAILING_JUNK)/.test(code)) {
    return formatFileError(formatInputName(path), error);
  }
  const suffix = compression.name === "gzip" ? "gz" : "zst";
  const problem = code === "Z_BUF_ERROR" ? "truncated" : `corrupt: ${error.message}`;
  return `cannot read ${formatInputName(path)}: the .${suffix} file is ${problem} (after ${position})`;
}
