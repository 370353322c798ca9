/**
 * Lists what Bun links, or is derived from. The facts are from Bun's licence page, which `bun-types` contains,
 * from `LICENSE.md` in Bun's repository, and from `process.versions`. `docs/releasing.md` says how to review the
 * list for another Bun.
 */

/** The version of Bun for which somebody has last reviewed this file. */
export const REVIEWED_BUN = "1.5.0";

export interface BunLibrary {
  readonly name: string;
  /** An SPDX expression. The licences file has the standard text of each licence in it. */
  readonly license: string;
  readonly website: string;
  /** The key of its version in `process.versions`. */
  readonly versionKey?: string;
  /** The npm package that has its licence files. */
  readonly npmPackage?: string;
  /** Where `texts/NAME.licence` was copied from. Only a library without an npm package has such a file. */
  readonly copiedFrom?: string;
  /** The notices that complete the standard text, for a library whose licence file is in no package. */
  readonly notices?: readonly string[];
}

/**
 * These keys of `process.versions` name an interface that Bun imitates, a standard, or a compiler. Where Bun's
 * own code is only derived from a library, that library is listed without a version.
 */
export const VERSIONS_OF_NO_LIBRARY = [
  "ares",
  "bun",
  "llhttp",
  "mimalloc",
  "modules",
  "napi",
  "node",
  "openssl",
  "unicode",
  "uv",
  "v8",
  "zig",
  "zlib",
  "zstd",
];

/** libuv, rcedit and TigerBeetle's code are left out, because Bun contains them only on Windows. */
export const BUN_LIBRARIES: readonly BunLibrary[] = [
  {
    name: "JavaScriptCore",
    license: "LGPL-2.0-or-later AND LGPL-2.1-or-later AND BSD-2-Clause AND BSD-3-Clause",
    website: "https://github.com/oven-sh/WebKit",
    versionKey: "webkit",
    copiedFrom:
      "the holders and terms for JavaScriptCore, WTF and bmalloc in Debian's copyright file of WebKitGTK 2.50.6",
  },
  {
    name: "tinycc",
    license: "LGPL-2.1-only",
    website: "https://github.com/oven-sh/tinycc",
    versionKey: "tinycc",
    notices: ["Copyright (c) 2001-2004 Fabrice Bellard"],
  },
  {
    name: "BoringSSL",
    license: "Apache-2.0",
    website: "https://boringssl.googlesource.com/boringssl",
    versionKey: "boringssl",
    notices: ["Copyright The BoringSSL Authors", "Copyright The OpenSSL Project Authors"],
  },
  {
    name: "brotli",
    license: "MIT",
    website: "https://github.com/google/brotli",
    copiedFrom: "LICENSE in conda-forge's libbrotlicommon 1.2.1",
  },
  {
    name: "c-ares",
    license: "MIT",
    website: "https://github.com/c-ares/c-ares",
    copiedFrom: "LICENSE.md in conda-forge's c-ares 1.34.8",
  },
  { name: "esbuild", license: "MIT", website: "https://github.com/evanw/esbuild", npmPackage: "esbuild" },
  {
    name: "HdrHistogram_c",
    license: "CC0-1.0 OR BSD-2-Clause",
    website: "https://github.com/HdrHistogram/HdrHistogram_c",
  },
  {
    name: "highway",
    license: "Apache-2.0",
    website: "https://github.com/google/highway",
    copiedFrom: "LICENSE in conda-forge's libhwy 1.4.0",
  },
  {
    name: "ICU",
    license: "Unicode-3.0",
    website: "https://github.com/unicode-org/icu",
    versionKey: "icu",
    copiedFrom: "LICENSE in conda-forge's icu 78.3",
  },
  {
    name: "libarchive",
    license: "BSD-2-Clause AND BSD-3-Clause",
    website: "https://github.com/libarchive/libarchive",
    copiedFrom: "COPYING in conda-forge's libarchive 3.8.9",
  },
  {
    name: "libbase64",
    license: "BSD-2-Clause",
    website: "https://github.com/aklomp/base64",
    notices: [
      "Copyright (c) 2005-2007, Nick Galbreath",
      "Copyright (c) 2015-2017, Wojciech Mula",
      "Copyright (c) 2016-2017, Matthieu Darbois",
      "Copyright (c) 2013-2022, Alfred Klomp",
    ],
  },
  {
    name: "libdeflate",
    license: "MIT",
    website: "https://github.com/ebiggers/libdeflate",
    copiedFrom: "COPYING in conda-forge's libdeflate 1.26",
  },
  {
    name: "libjpeg-turbo",
    license: "BSD-3-Clause AND IJG AND Zlib",
    website: "https://github.com/libjpeg-turbo/libjpeg-turbo",
    copiedFrom: "LICENSE.md in conda-forge's libjpeg-turbo 3.2.0",
    notices: ["This software is based in part on the work of the Independent JPEG Group."],
  },
  {
    name: "libspng",
    license: "BSD-2-Clause AND libpng-2.0",
    website: "https://github.com/randy408/libspng",
    copiedFrom: "Debian's copyright file of libspng 0.7.3",
  },
  {
    name: "libwebp",
    license: "BSD-3-Clause",
    website: "https://github.com/webmproject/libwebp",
    copiedFrom: "COPYING in conda-forge's libwebp-base 1.6.0",
  },
  { name: "lightningcss", license: "MPL-2.0", website: "https://github.com/parcel-bundler/lightningcss" },
  {
    name: "llhttp",
    license: "MIT",
    website: "https://github.com/nodejs/llhttp",
    copiedFrom: "its section of LICENSE in conda-forge's nodejs 26.10.0",
  },
  {
    name: "lol-html",
    license: "BSD-3-Clause",
    website: "https://github.com/cloudflare/lol-html",
    versionKey: "lolhtml",
    notices: ["Copyright (C) 2019, Cloudflare, Inc."],
  },
  {
    name: "ls-hpack",
    license: "MIT",
    website: "https://github.com/litespeedtech/ls-hpack",
    notices: ["Copyright (c) 2018 LiteSpeed Technologies Inc"],
  },
  {
    name: "ls-qpack",
    license: "MIT",
    website: "https://github.com/litespeedtech/ls-qpack",
    notices: ["Copyright (c) 2018 - 2021 LiteSpeed Technologies Inc"],
  },
  {
    name: "lsquic",
    license: "MIT AND BSD-3-Clause",
    website: "https://github.com/litespeedtech/lsquic",
    notices: [
      "Copyright (c) 2017 - 2018 LiteSpeed Technologies Inc",
      "Copyright 2015 The Chromium Authors. All rights reserved.",
    ],
  },
  {
    name: "mimalloc",
    license: "MIT",
    website: "https://github.com/microsoft/mimalloc",
    copiedFrom: "LICENSE in conda-forge's mimalloc 3.4.1",
  },
  {
    name: "Node.js",
    license: "MIT",
    website: "https://github.com/nodejs/node",
    copiedFrom: "the beginning of LICENSE in conda-forge's nodejs 26.10.0",
  },
  {
    name: "oxc",
    license: "MIT",
    website: "https://github.com/oxc-project/oxc",
    npmPackage: "@oxc-project/types",
  },
  {
    name: "picohttpparser",
    license: "MIT",
    website: "https://github.com/h2o/picohttpparser",
    notices: ["Copyright (c) 2009-2014 Kazuho Oku, Tokuhiro Matsuno, Daisuke Murase, Shigeo Mitsunari"],
  },
  {
    name: "Prettier",
    license: "MIT",
    website: "https://github.com/prettier/prettier",
    npmPackage: "prettier",
  },
  { name: "Servo", license: "MPL-2.0", website: "https://github.com/servo/servo" },
  {
    name: "simdutf",
    license: "Apache-2.0",
    website: "https://github.com/simdutf/simdutf",
    notices: ["Copyright 2021 The simdutf authors"],
  },
  {
    name: "SQLite",
    license: "blessing",
    website: "https://sqlite.org",
    versionKey: "sqlite",
    notices: ["SQLite is in the public domain."],
  },
  {
    name: "stb_image",
    license: "MIT OR Unlicense",
    website: "https://github.com/nothings/stb",
    notices: ["Copyright (c) 2017 Sean Barrett"],
  },
  {
    name: "typescript-go",
    license: "Apache-2.0",
    website: "https://github.com/microsoft/typescript-go",
    versionKey: "typescript",
    npmPackage: "typescript",
  },
  {
    name: "uSockets",
    license: "Apache-2.0",
    website: "https://github.com/uNetworking/uSockets",
    versionKey: "usockets",
  },
  {
    name: "uWebSockets",
    license: "Apache-2.0",
    website: "https://github.com/uNetworking/uWebSockets",
    versionKey: "uwebsockets",
  },
  {
    name: "xxHash",
    license: "BSD-2-Clause",
    website: "https://github.com/Cyan4973/xxHash",
    notices: ["Copyright 2012-2014 Yann Collet"],
  },
  {
    name: "zlib-ng",
    license: "Zlib",
    website: "https://github.com/zlib-ng/zlib-ng",
    copiedFrom: "LICENSE.md in conda-forge's zlib-ng 2.3.3",
  },
  {
    name: "zstd",
    license: "BSD-3-Clause",
    website: "https://github.com/facebook/zstd",
    copiedFrom: "LICENSE in conda-forge's zstd 1.5.7",
  },
];
