// Reads a credentials file or a seed file, and signs with its key. The seed never leaves this module.

const alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";
const seedPrefix = 18 << 3;
const userPrefix = 20 << 3;
/** What precedes an Ed25519 seed in PKCS #8. */
const pkcs8Header = [0x30, 0x2e, 2, 1, 0, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 4, 0x22, 4, 0x20];
/** @type {Record<string, string>} The post-quantum algorithms, by the letters that follow the role of a key. */
const postQuantum = { PQ2: "ML-DSA-44", PQ3: "ML-DSA-65", PQ5: "ML-DSA-87" };
/** What an ML-DSA signature of a nonce is bound to. */
const nonceContext = "NATS client auth nonce v1";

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

/** @param {string} text in base32 */
const decodeKey = (text) => regroup([...text].map((c) => alphabet.indexOf(c)), 5, 8);

/** @param {number[]} raw the header and the key */
function encodeKey(raw) {
  const bytes = [...raw, ...checksum(raw)];
  const letters = regroup([...bytes, 0], 8, 5).slice(0, Math.ceil((bytes.length * 8) / 5));
  return letters.map((n) => alphabet[n]).join("");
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
 * Returns the JWT, if there is one, the 32 bytes of the user's seed, and the letters of a post-quantum algorithm.
 * @param {Uint8Array} file
 */
export function parseCredentials(file) {
  const words = decodeFile(file).split(/\s+/);
  const jwt = words.find((word) => /^eyJ[\w=-]+\.[\w=-]+\.[\w=-]+$/.test(word));
  const text = words.find((word) => /^S[A-Z2-7]{57}$|^S[A-Z]PQ[A-Z2-7]{57}$/.test(word));
  if (!text) throw new Error("the file has no NKey seed; choose a .creds or .nk file");
  const bytes = decodeKey(text);
  if (checksum(bytes.slice(0, -2)).join() !== bytes.slice(-2).join()) throw new Error("the file's seed is damaged");
  const letters = text.slice(2, 5);
  const isEd25519 = bytes.length === 36 && bytes[1] === (userPrefix & 31) << 3;
  const isMLDSA = bytes.length === 38 && text.startsWith("SU") && letters in postQuantum;
  if (bytes[0] !== (seedPrefix | (userPrefix >> 5)) || !(isEd25519 || isMLDSA)) {
    throw new Error("the file's seed is not that of a user");
  }
  return { jwt, seed: bytes.slice(-34, -2), ...(isMLDSA && { letters }) };
}

/** @param {number[]} seed */
async function importEd25519(seed) {
  try {
    return await crypto.subtle.importKey("pkcs8", new Uint8Array([...pkcs8Header, ...seed]), "Ed25519", true, ["sign"]);
  } catch (cause) {
    throw new Error("this browser cannot sign with Ed25519; update it", { cause });
  }
}

/**
 * @param {number[]} seed
 * @param {string} name of the algorithm
 */
async function importMLDSA(seed, name) {
  try {
    const format = /** @type {"raw"} */ (/** @type {string} */ ("raw-seed")); // the types of the DOM lack it
    return await crypto.subtle.importKey(format, new Uint8Array(seed), name, true, ["sign"]);
  } catch (cause) {
    throw new Error(`this browser cannot sign with ${name}; log in as a user with an Ed25519 key`, { cause });
  }
}

/**
 * @param {CryptoKey} key
 * @param {string} [letters] of a post-quantum algorithm
 */
async function publicKeyOf(key, letters) {
  /** @type {JsonWebKey & {pub?: string}} */
  const { x, pub } = await crypto.subtle.exportKey("jwk", key);
  const base64 = (x ?? pub ?? "").replaceAll("-", "+").replaceAll("_", "/");
  const header = letters ? decodeKey(`U${letters}A`) : [userPrefix];
  return encodeKey([...header, ...Array.from(atob(base64), (c) => c.charCodeAt(0))]);
}

/**
 * Returns what a login may send of a file, and a function that signs the server's nonce.
 * @param {Uint8Array} file
 */
export async function openCredentials(file) {
  const { jwt, seed, letters } = parseCredentials(file);
  if (!crypto.subtle) throw new Error("browsers can use a credentials file only over HTTPS or on localhost");
  const name = postQuantum[letters ?? ""];
  const key = await (name ? importMLDSA(seed, name) : importEd25519(seed));
  const algorithm = name ? { name, context: new TextEncoder().encode(nonceContext) } : "Ed25519";
  /** @param {string} nonce */
  const sign = async (nonce) => {
    if (!/^[\w+/=-]{0,128}$/.test(nonce)) throw new Error("the server's nonce is not one that a client may sign");
    return new Uint8Array(await crypto.subtle.sign(algorithm, key, new TextEncoder().encode(nonce)));
  };
  return { identity: jwt ? { jwt } : { nkey: await publicKeyOf(key, letters) }, sign };
}
