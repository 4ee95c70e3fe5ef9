package option

import (
	"errors"
	"fmt"
	"strings"
)

// Size returns an option that holds a number of bytes: an integer, or a string such as "64K", "1.5GB" or "10 Gi", whose
// unit is a power of 1024.
func Size(name string) *Of[int64] {
	return newOf(name, TypeSize, String, func(o *Option, n *Node) int64 {
		size, err := n.Size()
		switch {
		case err != nil && o.wrongTypeText != "":
			n.Errorf("%s", n.expand(o.wrongTypeText))
		case err != nil:
			n.Errorf("%s %v", n.Key, err)
		}
		return size
	}).Unit("bytes")
}

// Errors from parsing a size.
var (
	errSizeType   = errors.New("must be an integer or a size such as 10MB")
	errSizeSuffix = errors.New("sizes defined as strings must end in K, M, G, T")
)

// Size reads the node's value as a number of bytes, as an option made by [Size]
// does.
func (n *Node) Size() (int64, error) {
	switch n.Kind() {
	case Int:
		return n.Value.Int, nil
	case String:
		return parseSize(n.Value.Text)
	}
	return 0, errSizeType
}

func parseSize(text string) (int64, error) {
	if text == "" {
		return 0, nil
	}
	number, unit := cutSuffix(text)
	factor, ok := sizeUnit(unit)
	if !ok || number == "" {
		return 0, errSizeSuffix
	}
	size, err := Scale(number, factor)
	if errors.Is(err, errNotDecimal) {
		return 0, fmt.Errorf(`size %q %w: write it like "512MB" or "1.5GB"`, text, err)
	} else if err != nil {
		return 0, fmt.Errorf("size %w", err)
	}
	return size, nil
}

// sizeUnit is Multiplier for a quoted size, in which nats-server reads a single letter as a power of 1024 too.
func sizeUnit(unit string) (factor int64, ok bool) {
	switch {
	case strings.EqualFold(unit, "b"):
		return 1, true
	case len(unit) == 1:
		return Multiplier(unit + "b")
	}
	return Multiplier(unit)
}
