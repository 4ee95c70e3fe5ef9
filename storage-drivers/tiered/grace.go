package tiered

import (
	"time"

	"github.com/trellismq/trellis/storage-drivers/tiered/internal/format"
)

// beginGrace decides until when the objects of a manifest that was just read must be retained. After a change of the
// mount the local store may be a clone, whose twin needs them, and finds the new token only at its next check or start.
func (s *store) beginGrace(v *inventory) {
	previous := format.ParseToken(v.head.Tokens[1])
	latest := int64(0)
	if s.cloneGrace > 0 {
		latest = time.Now().Add(s.cloneGrace).Unix()
	}
	previous.End = min(previous.End, latest) // the option may have been lowered
	v.grace = previous.Grace
	if previous.Mount != s.mount && v.head.Place == s.place && len(v.objects) > 0 && s.cloneGrace > 0 {
		v.grace = format.Grace{End: latest, Seq: v.seq}
		s.log.Info("The machine has restarted or the disk has moved, so no earlier object is deleted for clone_grace",
			"until", time.Unix(latest, 0).UTC())
	}
	for _, o := range v.objects {
		end := v.grace.End
		// The twin may have confirmed a newer object without extents. An older one is garbage for both.
		if len(o.extents) == 0 && o.seq <= previous.Seq {
			end = previous.End
		}
		o.retainUntil = time.Unix(end, 0)
	}
}

// isRetained reports whether an object is garbage that a copy of the store may still need.
func (v *inventory) isRetained(o *remoteObject, now time.Time) bool {
	return len(o.extents) == 0 && o.Prefix == v.head.Prefix && now.Before(o.retainUntil)
}
