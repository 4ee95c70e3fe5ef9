package bench

import (
	"math"
	"strconv"
	"strings"

	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/sdk/option"
)

// number parses a count with the suffixes of configuration files, such as 10k or 1MB.
func number(flag, text string, least int) (int, error) {
	digits := strings.TrimRight(text, "kmgtpeibKMGTPEIB")
	factor := int64(1)
	if suffix := text[len(digits):]; suffix != "" {
		known := false
		factor, known = option.Multiplier(suffix)
		if !known {
			return 0, usage.Errorf("-%s: %q is not a number such as 500, 10k or 64kb", flag, text)
		}
	}
	n, err := strconv.ParseInt(digits, 10, 32)
	if err != nil || n > math.MaxInt32/factor || n*factor < int64(least) {
		return 0, usage.Errorf("-%s: %q is not a number such as 500, 10k or 64kb", flag, text)
	}
	return int(n * factor), nil
}
