package differential

import (
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
)

// This file takes each documented difference from nats-server along the way back. back_rows_test.go assigns cases or a
// reason to each difference, and back_cases_test.go has the cases.

// backCase lets Trellis keep something that nats-server refuses or reads otherwise. Either the dry run names that, or
// the real run passes and the clients work.
type backCase struct {
	common, trellis, reference string // settings of both programs, and of each
	toCluster                  bool   // with three replicas; its servers do not get those settings
	fromCluster                bool   // likewise

	keep func(j *wayBack)
	// named has the texts with which the dry run refuses. It is empty if the dry run passes.
	named []string
	// remedy does what the dry run has advised. It is nil if the stream has to stay behind.
	remedy func(j *wayBack)
	works  func(j *wayBack)
}

// wayBack is the run of one case.
type wayBack struct {
	move
	shop, returned tenant // on Trellis, and on nats-server
	users, flags   []string
}

// start starts the two sides.
func (c backCase) start(t *testing.T) *wayBack {
	j := &wayBack{move: move{T: t}, users: []string{"shop"}}
	if c.fromCluster {
		j.old = startSites(newClusterSites(t), server.Binary(t))[0]
	} else {
		j.old = server.Start(t, server.Options{Config: backConfig(c.common + c.trellis)})
	}
	if c.toCluster {
		j.new = startSites(newClusterSites(t), referenceBinary)[0]
		j.flags = []string{"--replicas", "3"}
	} else {
		j.startReference(c.common + c.reference)
	}
	j.shop, j.returned = j.tenants("shop")
	return j
}

func (c backCase) run(t *testing.T) {
	j := c.start(t)
	c.keep(j)
	if len(c.named) > 0 {
		j.migrate("back --dry-run", 1, c.named...)
		j.migrate("back", 1, c.named...)
		j.returned.requireNoStreams()
		if c.remedy == nil {
			return
		}
		c.remedy(j)
	}
	j.migrate("back --dry-run", 0)
	j.migrate("back", 0)
	j.migrate("back --dry-run", 0, "moved")
	c.works(j)
}

// backConfig returns a configuration. Later settings replace earlier ones.
func backConfig(settings string) string {
	return "jetstream { store_dir: store }\n" + backAccounts + "\n" + settings
}

// startReference starts an empty nats-server as the new side.
func (j *wayBack) startReference(settings string) {
	j.new = server.Start(j.T, server.Options{Program: referenceBinary, Config: backConfig(settings)})
	j.returned = tenantOf(j.T, j.new, "shop")
}

func (j *wayBack) migrate(command string, code int, texts ...string) {
	j.Helper()
	migrate(j.T, command+" --timeout 1m", append(j.as(j.users...), j.flags...), code, texts...)
}

func TestBackNamesOrSurvivesEachDifference(t *testing.T) {
	t.Parallel()
	for name, c := range backCases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c.run(t)
		})
	}
}

// backRow says what some differences mean for the way back. It has cases or a reason.
type backRow struct {
	beginnings []string // of the differences' texts
	cases      []string
	reason     string // why nothing is kept that nats-server refuses or reads otherwise
}

func TestEachDifferenceHasACaseOrAReasonForTheWayBack(t *testing.T) {
	t.Parallel()
	documented := documentedDifferences(t)
	unused := maps.Clone(backCases)
	for page, rows := range backRows {
		for _, row := range rows {
			if (len(row.cases) == 0) == (row.reason == "") {
				t.Errorf("%s: %q needs either cases or a reason", page, row.beginnings)
			}
			for _, name := range row.cases {
				if _, exists := backCases[name]; !exists {
					t.Errorf("%s: there is no case %q", page, name)
				}
				delete(unused, name)
			}
			for _, beginning := range row.beginnings {
				i := slices.IndexFunc(documented[page], func(text string) bool {
					return strings.HasPrefix(text, beginning)
				})
				if i < 0 {
					t.Errorf("%s: no difference begins with %q", page, beginning)
					continue
				}
				documented[page] = slices.Delete(documented[page], i, i+1)
			}
		}
	}
	for page, texts := range documented {
		for _, text := range texts {
			t.Errorf("%s: backRows has neither a case nor a reason for: %.100s", page, text)
		}
	}
	for name := range unused {
		t.Errorf("no difference has the case %q", name)
	}
}

var pageLink = regexp.MustCompile(`\]\(([^)#]+\.md)(?:#([^)]+))?\)`)

// documentedDifferences returns the texts of the differences by page. Those are the rows of the table in
// compatibility.md, and of the sections that the text around it links. If it links a whole page, they are that page's
// rows and paragraphs that mention nats-server. The table of intended differences counts as a page too.
func documentedDifferences(t *testing.T) map[string][]string {
	all := map[string][]string{"intended_test.go": nil}
	for _, d := range intendedDifferences {
		all["intended_test.go"] = append(all["intended_test.go"], d.reason)
	}
	const start = "compatibility.md"
	for _, b := range blocksOf(t, start) {
		switch {
		case b.section != "differences-from-nats-server":
		case b.isRow:
			all[start] = append(all[start], b.text)
		default:
			for _, link := range pageLink.FindAllStringSubmatch(b.text, -1) {
				all[link[1]] = append(all[link[1]], differencesOn(t, link[1], link[2])...)
			}
		}
	}
	return all
}

// differencesOn returns the differences in a section of a page, or on the whole page if section is empty.
func differencesOn(t *testing.T, page, section string) (texts []string) {
	for _, b := range blocksOf(t, page) {
		inSection := b.section == section && b.isRow
		if inSection || section == "" && strings.Contains(b.text, "nats-server") {
			texts = append(texts, b.text)
		}
	}
	if len(texts) == 0 {
		t.Errorf("%s#%s has no differences", page, section)
	}
	return texts
}

// block is a paragraph, or a row of a table or list.
type block struct {
	section, text string // section is the anchor of its heading
	isRow         bool
}

func blocksOf(t *testing.T, page string) (all []block) {
	content, err := os.ReadFile(path.Join("docs/reference", page))
	if err != nil {
		t.Fatal(err)
	}
	var section, previous string
	for line := range strings.Lines(string(content)) {
		text := strings.TrimSpace(line)
		switch {
		case text == "":
		case strings.HasPrefix(line, "#"):
			section = strings.ReplaceAll(strings.ToLower(strings.TrimLeft(text, "# ")), " ", "-")
		case strings.HasPrefix(line, "|---"): // the row above it is the table's head
			all = all[:len(all)-1]
		case strings.HasPrefix(line, "| "), strings.HasPrefix(line, "- "):
			all = append(all, block{section, text[len("- "):], true})
		case previous == "":
			all = append(all, block{section, text, false})
		default:
			all[len(all)-1].text += " " + text
		}
		previous = text
	}
	return all
}
