// Registers decoders for the compression types that kafkajs lacks. It reads gzip by itself.

import { decompress as decompressZstd } from 'fzstd';
import kafkajs from 'kafkajs';
import snappy from 'kafkajs-snappy';
import lz4 from 'lz4js';

const { CompressionCodecs, CompressionTypes } = kafkajs;
const decoder = (decompress) => () => ({ decompress: (bytes) => Buffer.from(decompress(bytes)) });

CompressionCodecs[CompressionTypes.Snappy] = snappy;
CompressionCodecs[CompressionTypes.LZ4] = decoder(lz4.decompress);
CompressionCodecs[CompressionTypes.ZSTD] = decoder(decompressZstd);
