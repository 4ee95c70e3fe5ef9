package transforms

import (
	"fmt"
	"slices"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/sdk/transform"
)

const (
	// mqttSubjects are those under which MQTT stores messages for its sessions, retained messages and wills.
	mqttSubjects = "$MQTT.>"
	// mqttRecords has the wills. A transform cannot mask those, also if it names the subjects of the other copies.
	mqttRecords = "$MQTT.sess.>"
)

// findMQTTCopies returns a skip if MQTT would store the originals of what the transform hides on ingest, unless its
// entry leaves those copies out on purpose. With a name, the transform must have that name.
func (p *planned) findMQTTCopies(o *config.Options, name string) (Skip, bool) {
	hasMQTT := o.MQTT != nil && o.MQTT.Port != 0
	isOnlyOnIngest := p.hooks()&(transform.OnPublish|transform.OnIngest) == transform.OnIngest
	if !hasMQTT || !isOnlyOnIngest || name != "" && name != p.Name {
		return Skip{}, false
	}
	isOfMQTT := func(pattern string) bool { return subject.SubsetOf(pattern, mqttSubjects) }
	selectsOnlyCopies := !slices.ContainsFunc(p.Subjects, func(pattern string) bool { return !isOfMQTT(pattern) })
	if !p.MayMask() || selectsOnlyCopies || subsetOfAny(mqttRecords, p.Except) {
		return Skip{}, false
	}
	exempted := mqttSubjects
	if slices.ContainsFunc(p.Subjects, isOfMQTT) { // the edit must not unmask the copies that it names
		exempted = mqttRecords
	}
	return Skip{
		Skipped: p.Name,
		Summary: fmt.Sprintf("transform %q runs on ingest, so MQTT's stored copies of messages keep the original",
			p.Name),
		Advice: fmt.Sprintf("Only a mask on publish, in the accounts of the devices, keeps it out of those. "+
			"If you have one, or if they may keep it, %s.",
			p.setList("except", append(slices.Clone(p.Except), exempted))),
		Leaks: p.isMask(), pos: p.Written.PosOf("on"),
	}, true
}
