package config

import (
	"bytes"
	"encoding/asn1"
	"encoding/pem"
)

// isDamagedPEM reports whether text has a block that crypto/tls would skip, or send although it is no certificate. It
// cannot see that a file ends exactly between two blocks.
func isDamagedPEM(text []byte) bool {
	return begunPEMBlocks(text) > wholePEMBlocks(text)
}

// begunPEMBlocks counts the markers that begin a block, also if they are cut, indented or joined to the previous block.
// Those in comments do not count.
func begunPEMBlocks(text []byte) int {
	marker := []byte("-----BEGIN")
	count := 0
	for line := range bytes.Lines(text) {
		line = bytes.TrimLeft(line, " \t")
		switch {
		case len(line) > 0 && bytes.HasPrefix(marker, line): // only the last line can match, since it has no line end
			count++
		case bytes.HasPrefix(line, []byte("-----")):
			count += bytes.Count(line, marker)
		}
	}
	return count
}

func wholePEMBlocks(text []byte) int {
	count := 0
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" || isOneDERValue(block.Bytes) {
			count++
		}
	}
	return count
}

// isOneDERValue checks only the length. Bundles of public authorities have whole certificates that crypto/x509 refuses.
func isOneDERValue(der []byte) bool {
	rest, err := asn1.Unmarshal(der, new(asn1.RawValue))
	return err == nil && len(rest) == 0
}
