package ringfort

// The 64-bit XXH3 hash, which maps each key to its token on the ring. The standard library does not have it.

import (
	"encoding/binary"
	"encoding/hex"
	"math/bits"
)

const (
	hashedMax = 240 // bytes; XXH3 uses another algorithm for longer keys, which is not implemented

	prime1 = 0x9e3779b185ebca87
	prime2 = 0xc2b2ae3d27d4eb4f
	prime3 = 0x165667b19e3779f9
)

var secret, _ = hex.DecodeString(
	"b8fe6c3923a44bbe7c01812cf721ad1cded46de9839097db7240a4a4b7b3671fcb79e64eccc0e578825ad07dccff7221b8084674f743248e" +
		"e03590e6813a264c3c2852bb91c300cb88d0658b1b532ea371644897a20df94e3819ef46a9deacd8a8fa763fe39c343ff9dcbbc7c70b4f1d" +
		"8a51e04bcdb45931c89f7ec9d9787364eac5ac8334d3ebc3c581a0fffa1363eb170ddd51b7f0da49d316552629d4689e2b16be587d47a1fc" +
		"8ff8b8d17ad031ce45cb3a8f95160428afd7fbcabb4b407e")

func read64(data []byte, at int) uint64 { return binary.LittleEndian.Uint64(data[at:]) }
func read32(data []byte, at int) uint64 { return uint64(binary.LittleEndian.Uint32(data[at:])) }

func fold(a, b uint64) uint64 {
	high, low := bits.Mul64(a, b)
	return high ^ low
}

func avalanche(h uint64) uint64 {
	h = (h ^ h>>37) * 0x165667919e3779f9
	return h ^ h>>32
}

func avalancheShort(h uint64) uint64 {
	h = (h ^ h>>33) * prime2
	h = (h ^ h>>29) * prime3
	return h ^ h>>32
}

func mix(data []byte, at, secretAt int, seed uint64) uint64 {
	return fold(read64(data, at)^(read64(secret, secretAt)+seed), read64(data, at+8)^(read64(secret, secretAt+8)-seed))
}

func xxh3Short(data []byte, seed uint64) uint64 {
	n := len(data)
	switch {
	case n == 0:
		return avalancheShort(seed ^ read64(secret, 56) ^ read64(secret, 64))
	case n <= 3:
		word := uint64(data[0])<<16 | uint64(data[n>>1])<<24 | uint64(data[n-1]) | uint64(n)<<8
		return avalancheShort(word ^ ((read32(secret, 0) ^ read32(secret, 4)) + seed))
	case n <= 8:
		seed ^= uint64(bits.ReverseBytes32(uint32(seed))) << 32
		h := (read32(data, n-4) + read32(data, 0)<<32) ^ ((read64(secret, 8) ^ read64(secret, 16)) - seed)
		h = (h ^ bits.RotateLeft64(h, 49) ^ bits.RotateLeft64(h, 24)) * 0x9fb21c651e98df25
		h = (h ^ (h>>35 + uint64(n))) * 0x9fb21c651e98df25
		return h ^ h>>28
	}
	low := read64(data, 0) ^ ((read64(secret, 24) ^ read64(secret, 32)) + seed)
	high := read64(data, n-8) ^ ((read64(secret, 40) ^ read64(secret, 48)) - seed)
	return avalanche(uint64(n) + bits.ReverseBytes64(low) + high + fold(low, high))
}

func xxh3(data []byte, seed uint64) uint64 {
	n := len(data)
	if n <= 16 {
		return xxh3Short(data, seed)
	}
	h := uint64(n) * prime1
	if n <= 128 {
		for i := 0; i <= (n-1)/32; i++ {
			h += mix(data, 16*i, 32*i, seed) + mix(data, n-16*(i+1), 32*i+16, seed)
		}
		return avalanche(h)
	}
	for i := range 8 {
		h += mix(data, 16*i, 16*i, seed)
	}
	h = avalanche(h)
	for i := 8; i < n/16; i++ {
		h += mix(data, 16*i, 16*(i-8)+3, seed)
	}
	return avalanche(h + mix(data, n-16, 119, seed))
}
