// Reads a credentials file or a seed file, and signs with its key. The seed never leaves this module.

const alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";
const seedPrefix = 18 << 3;
const userPrefix = 20 << 3;
/** What precedes an Ed25519 seed in PKCS #8. */
const pkcs8Header = [0x30, 0x2e, 2, 1, 0, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 4, 0x22, 4, 0x20];

export const maxFileSize = 64 << 10;

/**
 * Regroups the bits of a list of numbers. Bits that are left over are dropped.
 * @param {Iterable<number>} values
 * @param {number} from bits per value
 * @param {number} to bits per result
 */
function regroup(values, from, to) {
  const bits = [...values].map((value) => value.toString(2).padStart(from, "0")).join("");
  return Array.from({ length: Math.floor(bits.length / to) }, (_, i) => parseInt(bits.slice(i * to, i * to + to), 2));
}

/**
 * Returns the CRC-16/XMODEM, the low byte first.
 * @param {number[]} bytes
 */
function checksum(bytes) {
  let crc = 0;
  for (const byte of bytes) {
    crc ^= byte << 8;
    for (let i = 0; i < 8; i++) crc = ((crc << 1) ^ (crc & 0x8000 ? 0x1021 : 0)) & 0xffff;
  }
  return [crc & 0xff, crc >> 8];
}

/** @param {Uint8Array} bytes of a file, which Windows tools may have saved as UTF-16 */
function decodeFile(bytes) {
  const encoding = { "255,254": "utf-16le", "254,255": "utf-16be" }[bytes.subarray(0, 2).join()];
  return new TextDecoder(encoding).decode(bytes);
}

/**
 * Returns the JWT, if there is one, and the 32 bytes of the user's seed.
 * @param {Uint8Array} file
 */
export function parseCredentials(file) {
  const words = decodeFile(file).split(/\s+/);
  const jwt = words.find((word) => /^eyJ[\w=-]+\.[\w=-]+\.[\w=-]+$/.test(word));
  const text = words.find((word) => /^S[A-Z2-7]{57}$/.test(word));
  if (!text) throw new Error("the file has no NKey seed; choose a .creds or .nk file");
  const bytes = regroup([...text].map((c) => alphabet.indexOf(c)), 5, 8);
  if (checksum(bytes.slice(0, 34)).join() !== bytes.slice(34).join()) throw new Error("the file's seed is damaged");
  if (bytes[0] !== (seedPrefix | (userPrefix >> 5)) || bytes[1] !== (userPrefix & 31) << 3) {
    throw new Error("the file's seed is not that of a user");
  }
  return { jwt, seed: bytes.slice(2, 34) };
}

/** @param {number[]} seed */
async function importSeed(seed) {
  if (!crypto.subtle) throw new Error("browsers can use a credentials file only over HTTPS or on localhost");
  try {
    return await crypto.subtle.importKey("pkcs8", new Uint8Array([...pkcs8Header, ...seed]), "Ed25519", true, ["sign"]);
  } catch (cause) {
    throw new Error("this browser cannot sign with Ed25519; update it", { cause });
  }
}

/** @param {CryptoKey} key */
async function publicKeyOf(key) {
  const { x = "" } = await crypto.subtle.exportKey("jwk", key);
  const raw = [userPrefix, ...Array.from(atob(x.replaceAll("-", "+").replaceAll("_", "/")), (c) => c.charCodeAt(0))];
  return regroup([...raw, ...checksum(raw)], 8, 5).map((n) => alphabet[n]).join("");
}

/**
 * Returns what a login may send of a file, and a function that signs the server's nonce.
 * @param {Uint8Array} file
 */
export async function openCredentials(file) {
  const { jwt, seed } = parseCredentials(file);
  const key = await importSeed(seed);
  /** @param {string} nonce */
  const sign = async (nonce) => {
    if (!/^[\w+/=-]{0,128}$/.test(nonce)) throw new Error("the server's nonce is not one that a client may sign");
    return new Uint8Array(await crypto.subtle.sign("Ed25519", key, new TextEncoder().encode(nonce)));
  };
  return { identity: jwt ? { jwt } : { nkey: await publicKeyOf(key) }, sign };
}
