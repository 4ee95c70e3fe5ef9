package backend

import (
	"encoding/json"
	"strings"

	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/internal/base/diagnosis"
)

// storeFindingPrefix precedes a store's name in the findings of DOCTOR.REPORT.
const storeFindingPrefix = "store:"

// serverStores are the stores of one server.
type serverStores struct {
	Stores []json.RawMessage `json:"stores,omitempty"` // as in /storez
	// StoreProblems are what `trellis doctor` says of the stores that do not serve.
	StoreProblems []storeProblem `json:"store_problems,omitempty"`
	// StoreWarning says why the stores or their problems are unknown.
	StoreWarning string `json:"store_warning,omitempty"`
}

type storeProblem struct {
	Store   string `json:"store"`
	Summary string `json:"summary"`
	Advice  string `json:"advice,omitempty"`
}

// doctorReport is the part of a response to DOCTOR.REPORT that has the stores.
type doctorReport struct {
	Findings []struct {
		Name string `json:"name"`
		diagnosis.Condition
	} `json:"findings"`
}

func (d *doctorReport) storeProblems() (problems []storeProblem) {
	for _, f := range d.Findings {
		store, isStore := strings.CutPrefix(f.Name, storeFindingPrefix)
		if isStore && f.State != diagnosis.Serving {
			problems = append(problems, storeProblem{Store: store, Summary: f.Summary, Advice: f.Advice})
		}
	}
	return problems
}

// askStores asks a server that is online for its stores. One without JetStream may have some, as for NATS Streaming.
func askStores(r *request, server serverRow) serverStores {
	if server.Stats == nil {
		return serverStores{}
	}
	z, err := askServer[struct{ Stores []json.RawMessage }](r, server.Server.ID, admin.Storez.Name(), struct{}{})
	if err != nil && server.Server.JetStream { // any other may be built without stores
		return serverStores{StoreWarning: "The stores are unknown: " + err.Error()}
	}
	if len(z.Stores) == 0 {
		return serverStores{}
	}
	report, err := askServer[doctorReport](r, server.Server.ID, admin.DoctorReport.Name(), struct{}{})
	if err != nil {
		return serverStores{Stores: z.Stores, StoreWarning: "The stores were not checked: " + err.Error()}
	}
	return serverStores{Stores: z.Stores, StoreProblems: report.storeProblems()}
}
