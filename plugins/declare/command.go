package declare

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"text/tabwriter"
	"unicode"

	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/option/suggest"
)

const usage = `Usage: trellis declare status -c FILE [--json] [ACCOUNT/NAME...]
       trellis declare apply  -c FILE [--json] [--discard] [ACCOUNT/NAME...]

status compares the running server's streams, consumers, buckets and object stores with their declarations.
apply also creates what was deleted, and undoes changes by hand. Both exit with 0 only if all matches.

    -c FILE          configuration file of a server on this machine
    --socket SOCKET  admin socket of a server on this machine; default: $TRELLIS_ADMIN_SOCKET
    --json           print JSON
    --discard        also make the changes that can discard messages
`

// invocation is a parsed command line.
type invocation struct {
	request
	endpoint, file, socket string
	json                   bool
}

func runCommand(ctx context.Context, args []string) error {
	in, err := parseArguments(args)
	if errors.Is(err, flag.ErrHelp) {
		_, err := io.WriteString(os.Stdout, usage)
		return err
	}
	if err != nil {
		return fmt.Errorf("%w\nRun \"trellis declare --help\" for usage", err)
	}
	if err := in.readFile(ctx); err != nil {
		return err
	}
	var res result
	if err := module.Ask(ctx, in.socket, in.endpoint, in.request, &res); err != nil {
		return err
	}
	if in.json {
		err = printJSON(os.Stdout, res)
	} else {
		err = printTable(os.Stdout, res)
	}
	if err == nil && !res.OK {
		return errors.New("not all objects are known to match their declarations")
	}
	return err
}

func parseArguments(args []string) (*invocation, error) {
	in := new(invocation)
	flags := flag.NewFlagSet("declare", flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.StringVar(&in.file, "c", "", "")
	flags.StringVar(&in.socket, "socket", os.Getenv("TRELLIS_ADMIN_SOCKET"), "")
	flags.BoolVar(&in.json, "json", false, "")
	flags.BoolVar(&in.Discard, "discard", false, "")
	var words []string
	for len(args) > 0 { // flags may follow words
		if err := flags.Parse(args); err != nil {
			unknown := strings.TrimPrefix(err.Error(), "flag provided but not defined: ")
			return nil, fmt.Errorf("%w%s", err, suggest.Hint(unknown, "-socket", "-json", "-discard"))
		}
		args = flags.Args()
		if len(args) > 0 {
			words = append(words, args[0])
			args = args[1:]
		}
	}
	if len(words) == 0 {
		return nil, errors.New("declare needs a command: status or apply")
	}
	in.endpoint = map[string]string{"status": statusEndpoint, "apply": applyEndpoint}[words[0]]
	in.Names = words[1:]
	switch {
	case words[0] == "help":
		return nil, flag.ErrHelp
	case in.endpoint == "":
		return nil, fmt.Errorf("unrecognized command: %q%s", words[0], suggest.Hint(words[0], "status", "apply"))
	case in.Discard && in.endpoint != applyEndpoint:
		return nil, errors.New("only apply takes --discard")
	case in.file == "" && in.socket == "":
		return nil, errors.New("name the server, with -c FILE or --socket SOCKET")
	}
	return in, nil
}

// readFile takes the socket and the digest of the declarations from the configuration file, if there is one.
func (in *invocation) readFile(ctx context.Context) error {
	if in.file == "" {
		return nil
	}
	o, settings, err := Module().Load(in.file)
	if err != nil && in.socket == "" { // the server may have the variables that this process lacks
		socket, several := module.FindSocket(ctx, in.file)
		if socket == "" {
			return errors.Join(err, several)
		}
		in.socket = socket
		in.CompareFile = true
		return nil
	}
	if err != nil {
		return err
	}
	in.Digest = newPlan(o, settings, new(option.Report)).digest
	if in.socket == "" {
		in.socket = o.Files.AdminSocket
	}
	if in.socket == "" {
		return fmt.Errorf("%s: the configuration has no admin_socket, and no server of this user runs with it, "+
			"or several do: name one with --socket", in.file)
	}
	return nil
}

func printJSON(out io.Writer, res result) error {
	encoder := json.NewEncoder(out)
	encoder.SetIndent("", "  ")
	encoder.SetEscapeHTML(false)
	return encoder.Encode(res)
}

func printTable(out io.Writer, res result) error {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	for _, e := range res.Objects {
		line := fmt.Sprintf("%s\t%s\t%s", quoted(e.Name), e.State, quoted(e.Detail))
		fmt.Fprintln(table, strings.TrimSuffix(line, "\t"))
	}
	for _, problem := range res.Problems {
		fmt.Fprintf(table, "Some tenants were not checked: %s\n", quoted(problem))
	}
	if res.OK {
		fmt.Fprintln(table, "All declared objects match.")
	}
	return table.Flush()
}

// quoted keeps the name of a tenant, or an error that repeats it, from controlling the terminal.
func quoted(text string) string {
	if strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return strconv.Quote(text)
	}
	return text
}
