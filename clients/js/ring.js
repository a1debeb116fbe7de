// Which nodes have a key: the ring of `GET /api/v1/ring`, and the hash that gives each key its place on it.

const PRIME1 = 0x9e3779b185ebca87n, PRIME2 = 0xc2b2ae3d27d4eb4fn, PRIME3 = 0x165667b19e3779f9n;
const SECRET = Buffer.from(
  "b8fe6c3923a44bbe7c01812cf721ad1cded46de9839097db7240a4a4b7b3671fcb79e64eccc0e578825ad07dccff7221b8084674f743248e" +
  "e03590e6813a264c3c2852bb91c300cb88d0658b1b532ea371644897a20df94e3819ef46a9deacd8a8fa763fe39c343ff9dcbbc7c70b4f1d" +
  "8a51e04bcdb45931c89f7ec9d9787364eac5ac8334d3ebc3c581a0fffa1363eb170ddd51b7f0da49d316552629d4689e2b16be587d47a1fc" +
  "8ff8b8d17ad031ce45cb3a8f95160428afd7fbcabb4b407e", "hex");
const HASHED = 240; // bytes; longer keys have another algorithm, which is not here: any node takes them

const cut = (n) => BigInt.asUintN(64, n);
const fold = (a, b) => cut(a * b) ^ (a * b >> 64n);
const read = (bytes, at) => bytes.readBigUInt64LE(at);
const read4 = (bytes, at) => BigInt(bytes.readUInt32LE(at));
const rotate = (h, n) => cut(h << n) ^ h >> 64n - n;

function swap(n) {
  const bytes = Buffer.alloc(8);
  bytes.writeBigUInt64LE(n);
  return bytes.readBigUInt64BE();
}

function avalanche(h) {
  h = cut((h ^ h >> 37n) * 0x165667919e3779f9n);
  return h ^ h >> 32n;
}

function avalancheShort(h) {
  h = cut((h ^ h >> 33n) * PRIME2);
  h = cut((h ^ h >> 29n) * PRIME3);
  return h ^ h >> 32n;
}

function mix(data, at, secret, seed) {
  return fold(read(data, at) ^ cut(read(SECRET, secret) + seed), read(data, at + 8) ^ cut(read(SECRET, secret + 8) - seed));
}

function hashShort(data, seed) {
  const n = data.length;
  if (n === 0) return avalancheShort(seed ^ read(SECRET, 56) ^ read(SECRET, 64));
  if (n <= 3) {
    const word = BigInt((data[0] << 16 | data[n >> 1] << 24 | data[n - 1] | n << 8) >>> 0);
    return avalancheShort(word ^ cut((read4(SECRET, 0) ^ read4(SECRET, 4)) + seed));
  }
  if (n <= 8) {
    seed ^= swap(seed & 0xffffffffn) >> 32n << 32n;
    let h = read4(data, n - 4) + (read4(data, 0) << 32n) ^ cut((read(SECRET, 8) ^ read(SECRET, 16)) - seed);
    h ^= rotate(h, 49n) ^ rotate(h, 24n);
    h = cut(h * 0x9fb21c651e98df25n);
    h = cut((h ^ (h >> 35n) + BigInt(n)) * 0x9fb21c651e98df25n);
    return h ^ h >> 28n;
  }
  const low = read(data, 0) ^ cut((read(SECRET, 24) ^ read(SECRET, 32)) + seed);
  const high = read(data, n - 8) ^ cut((read(SECRET, 40) ^ read(SECRET, 48)) - seed);
  return avalanche(cut(BigInt(n) + swap(low) + high + fold(low, high)));
}

/** XXH3 with 64 bits, for at most HASHED bytes. */
export function token(data, seed) {
  const n = data.length;
  if (n <= 16) return hashShort(data, seed);
  let h = BigInt(n) * PRIME1;
  if (n <= 128) {
    for (let i = 0; i <= (n - 1) >> 5; i++) h += mix(data, 16 * i, 32 * i, seed) + mix(data, n - 16 * (i + 1), 32 * i + 16, seed);
    return avalanche(cut(h));
  }
  for (let i = 0; i < 8; i++) h += mix(data, 16 * i, 16 * i, seed);
  h = avalanche(cut(h));
  for (let i = 8; i < n >> 4; i++) h += mix(data, 16 * i, 16 * (i - 8) + 3, seed);
  return avalanche(cut(h + mix(data, n - 16, 119, seed)));
}

/** What stands before the key's delimiter number `parts`. A key with fewer is its own group. */
export function group(key, delimiter, parts) {
  for (let from = 0, left = parts; ; ) {
    const at = key.indexOf(delimiter, from);
    if (at < 0) return key;
    if (--left === 0) return key.subarray(0, at);
    from = at + Buffer.byteLength(delimiter);
  }
}

/** @typedef {{ name: string, client: string, region: string, alive: boolean }} Member `client` is its advertised host and port */
/** @typedef {{ address: string, authority: string }} Address a node as the client knows it */

/** Only members in the region of the node that returned the ring count, because others may lack writes that it has acknowledged. */
export class Ring {
  /** For each advertised address, whether that member is a replica of every key.
   * @type {Map<string, boolean>} */
  #hasAll = new Map();

  /** @param body of `GET /api/v1/ring?table=NAME` */
  constructor(body) {
    /** @param {Member} member */
    const isNear = (member) => member.region === body.region;
    this.seed = BigInt(`0x${body.hash_seed}`);
    this.tokens = BigUint64Array.from(body.tokens, ([text]) => BigInt(`0x${text}`));
    /** @type {Member[][]} */
    this.replicas = body.replicas.map((numbers) => numbers.map((number) => body.nodes[number]).filter(isNear));
    this.farNames = body.nodes.filter((member) => !isNear(member)).map(({ name }) => name);
    this.groups = body.key_groups;
    for (const member of body.nodes.filter((one) => isNear(one) && one.state !== "left")) {
      this.#hasAll.set(member.client, this.replicas.every((replicas) => replicas.includes(member)));
    }
  }

  /** True if some of these nodes are better than others for some keys. They are not if the ring has none of them, or if each is a replica of everything.
   * @param {Address[]} nodes */
  distinguishes(nodes) {
    const hasAll = nodes.map(({ address, authority }) => this.#hasAll.get(address) ?? this.#hasAll.get(authority));
    return hasAll.some((one) => one !== undefined) && !hasAll.every(Boolean);
  }

  /** Returns the replicas of a key, or none if the key is too long for the hash. Any node can then coordinate the request.
   * @param {Buffer} key
   * @returns {Member[]} */
  nodes(key) {
    if (this.groups) key = group(key, this.groups.delimiter, this.groups.parts);
    if (key.length > HASHED || this.replicas.length === 0) return [];
    const wanted = token(key, this.seed);
    let low = 0, high = this.tokens.length;
    while (low < high) {
      const middle = low + high >> 1;
      if (this.tokens[middle] > wanted) high = middle;
      else low = middle + 1;
    }
    return this.replicas[low % this.tokens.length];
  }
}
