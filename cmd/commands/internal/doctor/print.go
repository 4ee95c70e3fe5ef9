package doctor

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"text/tabwriter"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/terminal"
	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/plugins/streams/doctor"
)

// printResult fails unless everything serves.
func printResult(cmd *cli.Command, r doctor.Result) (err error) {
	for i := range r.Findings {
		f := &r.Findings[i]
		f.Remedy = doctor.Remedy{} // only servers use it
		if f.Accept != nil {
			f.Accept = append(f.Accept, targetFlags(cmd)...)
		}
	}
	if cmd.Bool("json") {
		err = printJSON(cmd.Root().Writer, r)
	} else {
		err = printTable(cmd.Root().Writer, r)
	}
	if err == nil && !r.OK {
		return cli.Exit("", 1)
	}
	return err
}

// targetFlags repeats the flags that choose the server, so that a printed command cannot act on another one.
// It leaves credentials out.
func targetFlags(cmd *cli.Command) (words []string) {
	if cmd.IsSet("c") {
		words = append(words, "-c", cmd.String("c"))
	}
	if socket := cmd.String("socket"); socket != "" && socket != os.Getenv("TRELLIS_ADMIN_SOCKET") {
		words = append(words, "--socket", socket)
	}
	if cmd.IsSet("context") {
		words = append(words, "--context", cmd.String("context"))
	}
	urls := cmd.String("server")
	isFromVariable := urls == os.Getenv("NATS_URL") && !cmd.IsSet("context")
	if cmd.IsSet("server") && !isFromVariable {
		words = append(words, "--server", redact.Servers(urls))
	}
	return words
}

func printTable(out io.Writer, r doctor.Result) error {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	for _, f := range r.Findings {
		summary := cmp.Or(f.Summary, string(f.State))
		if f.Server != "" && r.Servers > 1 && f.Name != doctor.ServerName(f.Server) {
			summary = "on " + f.Server + ": " + summary
		}
		if f.Warning {
			summary = "warning: " + summary
		}
		fmt.Fprintf(table, "%s\t%s\n", printable.Line(f.Name), printable.Line(summary))
		if f.Advice != "" {
			fmt.Fprintf(table, "\t%s\n", printable.Line(f.Advice))
		}
		if f.MayPass {
			fmt.Fprintln(table, "\tIf a server is only restarting, wait for it and give up nothing.")
		}
		if f.Accept != nil {
			fmt.Fprintf(table, "\t%s\n", printable.Line(diagnosis.Offer(f.Loss, f.Accept)))
		}
	}
	switch {
	case r.OK && r.Servers == 0:
		fmt.Fprintln(table, "The server is stopped, and its stores are intact. Ask again when it runs.")
	case r.OK && r.Warnings() > 0:
		fmt.Fprintf(table, "Everything serves on %s, with %s. Copies that serve: %d.\n",
			terminal.Counted(r.Servers, "server"), terminal.Counted(r.Warnings(), "warning"), r.Serving)
	case r.OK:
		fmt.Fprintf(table, "All is well on %s. Copies that serve: %d.\n",
			terminal.Counted(r.Servers, "server"), r.Serving)
	}
	return table.Flush()
}

// printOutcome fails unless the loss was accepted.
func printOutcome(cmd *cli.Command, o doctor.Outcome) (err error) {
	switch out := cmd.Root().Writer; {
	case cmd.Bool("json"):
		err = printJSON(out, o)
	case o.Done:
		_, err = fmt.Fprintln(out, printable.Line(fmt.Sprintf("%s has given up %s. %s", o.Name, o.Loss,
			cmp.Or(o.Next, "Run `trellis doctor` again."))))
	default:
		_, err = fmt.Fprintf(out, "%s would give up %s.\n"+
			"If it waits for servers, make sure that they are stopped, not merely cut off.\n",
			printable.Line(o.Name), printable.Line(o.Loss))
	}
	if err == nil && !o.Done {
		return errors.New("nothing was changed: use --yes to apply")
	}
	return err
}

func printJSON(out io.Writer, value any) error {
	encoder := json.NewEncoder(out)
	encoder.SetIndent("", "  ")
	encoder.SetEscapeHTML(false)
	return encoder.Encode(value)
}
