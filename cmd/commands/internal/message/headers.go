package message

import (
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/usage"
)

func headerFlag() cli.Flag {
	return &cli.StringSliceFlag{
		Name:    "header",
		Aliases: []string{"H"},
		Usage:   "`HEADER` of the message, as \"Name: value\"; can be given several times",
	}
}

// headers parses the values of -H. It returns nil if there are none.
func headers(lines []string) (nats.Header, error) {
	if len(lines) == 0 {
		return nil, nil
	}
	h := make(nats.Header)
	for _, line := range lines {
		name, value, found := strings.Cut(line, ":")
		name = strings.TrimSpace(name)
		if !found || name == "" || strings.ContainsAny(name, " \t") || strings.ContainsAny(line, "\r\n") {
			return nil, usage.Errorf("%q is not a header of the form \"Name: value\"", line)
		}
		h[name] = append(h[name], strings.TrimSpace(value))
	}
	return h, nil
}
