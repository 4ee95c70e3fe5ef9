package recovery

import (
	"fmt"
	"slices"
	"strings"

	"github.com/trellismq/trellis/internal/base/diagnosis"
)

// Action is what a plan asks for.
type Action uint8

// The actions.
const (
	None    Action = iota // the group has a leader, or can elect one
	Wait                  // a restart could lose data, or is impossible
	Restart               // one replica becomes the only member, and the others copy it
)

// Plan is the result of [Decide]. The log, health checks and the rescue command all print from it.
type Plan struct {
	Action Action
	// From is the server from which a restart loses least, or "" if there is none.
	From string
	// Offline are the voters that a restart gives up.
	Offline []string
	// Warnings name what a restart loses besides the changes that only those had.
	Warnings []string
	// AwaitedStores are the servers whose missing or set-aside stores are all that the group waits for.
	AwaitedStores []string
	// Unwritable are the servers whose stores must be repaired before anything is given up.
	Unwritable []string
	// Doubtful is set if an older membership might still elect a leader, so the plan must hold for longer.
	Doubtful bool
	// Condition has the reason, the advice, and what a restart loses. It is empty if Action is None.
	Condition diagnosis.Condition
}

// setAsideAdvice ends a wait for a store that was set aside.
const setAsideAdvice = "If its volume is not mounted, mount it and restart that server. Otherwise stop the server, " +
	"and run `trellis store put-back` with an intact copy of the files, " +
	"or `trellis store restore --replace` with a backup."

func (g *group) restart() Plan {
	from := g.survivor.Server
	p := Plan{Action: Restart, From: from, Condition: diagnosis.Condition{
		State: diagnosis.Healing, On: nameServers(from), Loss: g.loss(),
		Summary: "has lost its majority, and restarts from " + nameServers(from),
	}}
	p.Offline = slices.DeleteFunc(slices.Clone(g.bestLog.Voters), func(voter string) bool {
		return g.has(func(r Replica) bool { return r.Server == voter })
	})
	for _, server := range g.servers(func(r Replica) bool { return r.SetAside }) {
		p.Warnings = append(p.Warnings, "this gives up the store that was set aside on "+server)
	}
	if g.survivor.Partial {
		p.Warnings = append(p.Warnings, "the copy is unfinished, and may lack consumers and acknowledgements")
	}
	return p
}

// loss names what the survivor may lack.
func (g *group) loss() string {
	switch extent := g.survivor.Extent; {
	case extent == nil:
		return "the latest changes"
	case extent.Logged == 0:
		return "all messages"
	default:
		return fmt.Sprintf("messages after %d", extent.Logged)
	}
}

// wait returns a plan to wait for something, with the source and the loss of the restart that an operator may order.
func (g *group) wait(on, detail, advice string) Plan {
	p := g.restart()
	p.Action = Wait
	p.Condition = waiting(on, detail, advice, p.Condition.Loss)
	return p
}

func waiting(on, detail, advice, loss string) diagnosis.Condition {
	return diagnosis.Condition{
		State: diagnosis.Waiting, On: on, Summary: "waits for " + on + detail, Advice: advice, Loss: loss,
	}
}

func (g *group) waitForServers(absence Presence) Plan {
	servers := g.with(absence)
	on, list := nameServers(servers...), strings.Join(servers, ", ")
	detail := ", which may hold " + g.loss()
	p := g.wait(on, detail, "Start "+list+".")
	switch absence {
	case Silent:
		p = g.wait(on, detail, "The replica on "+list+" does not answer: resolve what is reported there.")
		p.Condition.Loss = "" // its store may only need a repair
	case Removed:
		p = g.wait("the removed "+on, detail, "")
	}
	p.Condition.MayPass = absence == Offline
	if g.hasRescueSource() {
		return p
	}
	p.Condition.Loss = "" // a rescue would refuse
	if absence == Offline {
		p.Condition.Advice += " If the data is lost, use an empty directory."
	}
	return p
}

func (g *group) waitForSetAside() Plan {
	servers := g.servers(func(r Replica) bool { return r.SetAside })
	on := "the store that is missing or was set aside on " + nameServers(servers...)
	p := g.wait(on, ", which may hold "+g.loss(), setAsideAdvice)
	p.AwaitedStores = servers
	return p
}

func (g *group) waitForRepair() Plan {
	p := g.wait("a replica that can be loaded", "", "Make the store of "+g.survivor.Server+" readable.")
	p.Condition.Loss = unreadableLoss
	return p
}

const unreadableLoss = "what no replica can read"

// Unverified returns the plan that takes the place of a restart while its source cannot read all its data.
func (p Plan) Unverified(cause error) Plan {
	p.Action = Wait
	p.Condition = waiting("the store of "+nameServers(p.From), ": "+cause.Error(), "", unreadableLoss)
	p.Condition.Cause = cause
	p.Condition.MayPass = diagnosis.Of(cause).Loss == "" // the store may only be out of reach
	return p
}

func (g *group) waitForMeasure(r Replica) Plan {
	p := g.wait("the replica on "+r.Server, ", which cannot be read now: "+r.Unmeasured, "")
	p.Condition.Loss = ""
	return p
}

func waitForReplica() Plan {
	return Plan{Action: Wait, Condition: diagnosis.Condition{
		State: diagnosis.Waiting, On: "a replica", Summary: "no server that is online has a replica",
	}}
}

// restartWithoutMajority lets a provisional leader accept writes.
func restartWithoutMajority(leader Replica) Plan {
	return Plan{
		Action: Restart, From: leader.Server, Offline: leader.Awaited,
		Condition: WhileProvisional(leader.Server, leader.Awaited),
	}
}

// WhileProvisional describes a group with a provisional leader; see [Replica.Awaited].
func WhileProvisional(leader string, awaited []string) diagnosis.Condition {
	const detail = "accepts no writes until a majority has copied it from "
	if len(awaited) == 0 {
		on := nameServers(leader)
		return diagnosis.Condition{State: diagnosis.Healing, On: on, Summary: detail + on}
	}
	list := strings.Join(awaited, ", ")
	c := waiting(nameServers(awaited...), ", and "+detail+leader, "Start "+list+".", "the replicas on "+list)
	c.MayPass = true
	return c
}

// WhilePutBack describes a replica that does not vote until the stores of some servers have answered.
func WhilePutBack(awaited []string) diagnosis.Condition {
	list := strings.Join(awaited, ", ")
	c := waiting("the stores of "+list, ", since its own was put back and may be a backup",
		"Start "+list+", with the data restored if it was set aside.", "what only those stores hold")
	c.MayPass = true
	return c
}

// WhileUnwritable describes a group whose replicas on some servers cannot write. It has nothing to give up.
func WhileUnwritable(cause string, servers ...string) diagnosis.Condition {
	return waiting("the disk of "+nameServers(servers...), ", where writes fail: "+cause,
		"Free space there, or repair the disk. If that is impossible, stop the server.", "")
}

func nameServers(servers ...string) string {
	if len(servers) == 1 {
		return "server " + servers[0]
	}
	return "servers " + strings.Join(servers, ", ")
}
