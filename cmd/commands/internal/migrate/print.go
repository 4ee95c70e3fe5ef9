package migrate

import (
	"fmt"
	"io"
	"text/tabwriter"

	"github.com/trellismq/trellis/cmd/commands/internal/terminal"
	"github.com/trellismq/trellis/internal/base/bytesize"
	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/plugins/migration/online"
)

func printPlan(out io.Writer, p *online.Plan) error {
	var streams, consumers int
	var messages, bytes uint64
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "ACCOUNT\tSTREAM\tKIND\tSTORAGE\tREPLICAS\tMESSAGES\tSIZE\tCONSUMERS\tSTATUS")
	for _, a := range p.Accounts {
		for _, s := range a.Streams {
			fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%d\t%d\t%s\t%d\t%s\n",
				printable.Quoted(a.Name), printable.Quoted(s.Name), s.Kind, s.Storage, s.Replicas,
				s.Messages, bytesize.Format(s.Bytes), s.Consumers, s.Status)
			streams++
			consumers += s.Consumers
			messages += s.Messages
			bytes += s.Bytes
		}
	}
	if err := table.Flush(); err != nil {
		return err
	}
	_, err := fmt.Fprintf(out, "\n%s, %s, %s, %s before replication.\n", terminal.Counted(streams, "stream"),
		terminal.Counted(consumers, "consumer"), terminal.Counted(messages, "message"), bytesize.Format(bytes))
	printFindings(out, p)
	return err
}

func printFindings(out io.Writer, p *online.Plan) {
	for _, note := range p.Notes {
		fmt.Fprintln(out, "Note:", printable.Quoted(note))
	}
	for _, problem := range p.Problems {
		fmt.Fprintln(out, "Cannot move:", printable.Quoted(problem))
	}
}
