package subject

import (
	"encoding/binary"
	"unsafe"
)

// Text is what the functions of this package take: a subject as a string, or as
// the bytes that came off a connection.
type Text interface {
	~string | ~[]byte
}

// View returns a string that shares b's bytes. It is for looking something up
// without copying. b must not change while the string is in use, so the string
// may be kept only if b never changes.
func View(b []byte) string {
	return unsafe.String(unsafe.SliceData(b), len(b))
}

// ValidSubscription reports whether s can be subscribed to: no token is empty,
// and ">" stands alone only as the last token. Every other byte is welcome,
// UTF-8 or not (client protocol, subject rules).
func ValidSubscription[S Text](s S) bool {
	start := 0
	for {
		end := tokenEnd(s, start)
		if end == start {
			return false
		}
		last := end == len(s)
		if !last && isLone(s, start, end, '>') {
			return false
		}
		if last {
			return true
		}
		start = end + 1
	}
}

// ValidPublish reports whether s is a literal subject that can be written into a protocol line: no token is empty or a
// lone "*" or ">", and no byte is a separator (see [IsSeparator]).
func ValidPublish[S Text](s S) bool {
	start := 0
	for i := 0; i <= len(s); i++ {
		if i < len(s) && s[i] != '.' {
			if IsSeparator(s[i]) {
				return false
			}
			continue
		}
		if i == start || isLone(s, start, i, '*') || isLone(s, start, i, '>') {
			return false
		}
		start = i + 1
	}
	return true
}

// HasEmptyToken reports whether s is empty, begins or ends with '.', or has two
// dots in a row. Such a subject reaches no one. Each acknowledgement has a long subject of its own, which no cache has,
// so the search takes eight bytes at a time.
func HasEmptyToken[S Text](s S) bool {
	if len(s) == 0 || s[0] == '.' || s[len(s)-1] == '.' {
		return true
	}
	for ; len(s) >= 8; s = s[7:] { // the words overlap, so that each pair of bytes is in one
		if hasTwoDots(binary.LittleEndian.Uint64([]byte(s[:8]))) {
			return true
		}
	}
	for i := 1; i < len(s); i++ {
		if (s[i]^'.')|(s[i-1]^'.') == 0 { // one predictable branch in place of two
			return true
		}
	}
	return false
}

// hasTwoDots reports whether two neighbouring bytes of a word are dots.
func hasTwoDots(word uint64) bool {
	const ones, highs, lastByte = 0x0101010101010101, 0x8080808080808080, 0xff << 56
	differences := word ^ ones*'.'
	pairs := differences | differences>>8 | lastByte // has a zero byte for each pair of dots
	return (pairs-ones)&^pairs&highs != 0
}

// HasWildcard reports whether a token of s is exactly "*" or ">".
func HasWildcard[S Text](s S) bool {
	for i := 0; i < len(s); i++ {
		if s[i] != '*' && s[i] != '>' {
			continue
		}
		if (i == 0 || s[i-1] == '.') && (i+1 == len(s) || s[i+1] == '.') {
			return true
		}
	}
	return false
}

// TokenCount returns the number of tokens of s, empty ones included; an empty
// subject has none.
func TokenCount[S Text](s S) int {
	if len(s) == 0 {
		return 0
	}
	n := 1
	for i := 0; i < len(s); i++ {
		if s[i] == '.' {
			n++
		}
	}
	return n
}

// tokenEnd returns where the token that begins at start ends.
func tokenEnd[S Text](s S, start int) int {
	for start < len(s) && s[start] != '.' {
		start++
	}
	return start
}

// isLone reports whether s[start:end] is the single byte c.
func isLone[S Text](s S, start, end int, c byte) bool {
	return end == start+1 && s[start] == c
}
