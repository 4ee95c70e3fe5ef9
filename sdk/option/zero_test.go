package option_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/trellismq/trellis/sdk/option"
)

func TestNilAndZeroTablesReadLikeAnEmptyOne(t *testing.T) {
	t.Parallel()
	for _, inner := range []*option.Table{nil, {}, option.NewTable()} {
		nested := option.NewTable(option.Block("block", inner), option.Blocks("list", inner))
		for text, table := range map[string]*option.Table{
			`@`: inner, `{"block": @}`: nested, `{"list": [@]}`: nested,
		} {
			for _, block := range []string{`{}`, `{"stray": 1}`} {
				value, err := option.ParseJSON("", []byte(strings.Replace(text, "@", block, 1)))
				if err != nil {
					t.Fatal(err)
				}
				var report option.Report
				settings := table.Read(option.NewNode("config", value.Pos, value, &report))
				err = report.Err()
				if (err == nil) != (block == `{}`) || err != nil && !strings.Contains(err.Error(), `"stray"`) {
					t.Errorf("%s in %s: %v", block, text, err)
				}
				if got := settings.Redactor().Replace("text"); got != "text" {
					t.Errorf("redacted to %q", got)
				}
			}
			if _, err := json.Marshal(table); err != nil {
				t.Error(err)
			}
		}
	}
}

func TestOptionOfAnAbsentBlockHasItsDefault(t *testing.T) {
	t.Parallel()
	size := option.Number("size").Default(7)
	pool := option.Block("pool", option.NewTable(size))
	settings := option.NewTable(pool).Read(option.NewNode("config", option.Position{}, nil, new(option.Report)))
	if got := size.Get(pool.Get(settings)); got != 7 || pool.Get(settings).Has("size") {
		t.Errorf("size is %d", got)
	}
}
