package mirror_test

import (
	"errors"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

func TestOldConsumerStaysUntilEveryNewSourceHasItsOwn(t *testing.T) {
	withRig(t, true, func(r *rig) {
		r.update(sourcing("U.*"))
		r.refuse("U.b")
		r.update(sourcing("U.a", "U.b"))
		r.expectConsumers("U.*", "U.a")
		r.restart()
		r.expectConsumers("U.*", "U.a")
		r.refuse("")
		elapse(5 * time.Second)
		r.expectConsumers("U.a", "U.b")
	})
}

func TestOldConsumerStaysForASourceThatWasAddedJustBefore(t *testing.T) {
	withRig(t, true, func(r *rig) {
		r.update(sourcing("U.a"))
		r.refuse("U.*")
		r.update(sourcing("U.a", "U.*"))
		r.update(sourcing("U.*"))
		r.expectConsumers("U.a")
		r.refuse("")
		elapse(5 * time.Second)
		r.expectConsumers("U.*")
	})
}

func TestDeletionOfTheOldConsumerIsRepeatedUntilItIsConfirmed(t *testing.T) {
	withRig(t, true, func(r *rig) {
		r.update(sourcing("U.a"))
		r.refuse("DELETE")
		r.update(sourcing("U.*"))
		r.update(sourcing("U.>"))
		r.expectConsumers("U.*", "U.>", "U.a")
		r.refuse("")
		elapse(time.Minute)
		r.expectConsumers("U.>")
	})
}

func TestEditThatIsUndoneKeepsItsConsumer(t *testing.T) {
	withRig(t, true, func(r *rig) {
		r.update(sourcing("U.a"))
		r.refuse("U.*")
		r.update(sourcing("U.*"))
		r.update(sourcing("U.a"))
		r.expectConsumers("U.a")
	})
}

func TestRemovedSourceAlsoDeletesTheConsumersOfItsPredecessors(t *testing.T) {
	withRig(t, true, func(r *rig) {
		r.update(sourcing("U.a"))
		r.refuse("U.*")
		r.update(sourcing("U.*"))
		r.update(sourcing())
		r.expectConsumers()
	})
}

func TestNewSourceLeavesOutWhatItsPredecessorsHaveCopied(t *testing.T) {
	withRig(t, true, func(r *rig) {
		r.update(sourcing("U.a"))
		r.deliver("U.a", "U.a:1", "U.a:4")
		r.update(sourcing("U.b"))
		r.deliver("U.b", "U.b:2")
		r.store(sourcing("U.*"))
		r.restart() // as after a crash in the middle of the update
		r.deliver("U.*", "U.a:1", "U.b:2", "U.c:3", "U.a:4", "U.b:5", "U.a:6")
		r.expectStored("1 4 2 3 5 6")
		r.expectConsumers("U.*")
	})
}

func TestNewSourceCopiesWhatLayBeforeTheStartOfItsPredecessor(t *testing.T) {
	withRig(t, true, func(r *rig) {
		late := sourcing("U.a")
		late.Sources[0].StartSeq = 2
		r.update(late)
		r.deliver("U.a", "U.a:2")
		r.update(sourcing("U.*"))
		r.deliver("U.*", "U.a:1", "U.a:2", "U.a:3")
		r.expectStored("2 1 3")
	})
}

func TestStartOfASourceCountsAfterAnUpdateHasRemovedIt(t *testing.T) {
	withRig(t, true, func(r *rig) {
		late := sourcing("U.a")
		late.Sources[0].StartSeq = 2
		r.update(late)
		r.deliver("U.a", "U.a:2")
		r.update(sourcing("U.a")) // the source goes on from where it is
		r.restart()
		r.update(sourcing("U.*"))
		r.deliver("U.*", "U.a:1", "U.a:2", "U.a:3")
		r.update(sourcing("U.>"))
		r.deliver("U.>", "U.a:1", "U.a:4")
		r.expectStored("2 1 3 4")
	})
}

func TestStreamThatIsDeletedRightAfterAnEditLeavesNoConsumer(t *testing.T) {
	withRig(t, true, func(r *rig) {
		r.update(sourcing("U.a"))
		r.store(sourcing("U.*"))
		r.check(r.set.Configure(r.Config()))
		r.set.StreamDeleted()
		r.expectConsumers()
	})
}

func TestSourcesWithOneFilterAndDifferentTransformsHaveAConsumerEach(t *testing.T) {
	renaming := func(destinations ...string) *api.StreamConfig {
		c := sourcing()
		for _, to := range destinations {
			transforms := []api.SubjectTransform{{Source: "U.a", Destination: to}}
			c.Sources = append(c.Sources, &api.StreamSource{Name: "U", Transforms: transforms})
		}
		return c
	}
	withRig(t, true, func(r *rig) {
		r.update(renaming("x"))
		r.deliver("U.a", "U.a:1")
		r.config.Store(renaming("x", "y")) // as release 0.11 has left it, with one consumer for both
		r.restart()
		r.expectConsumers("U.a", "U.a")
		r.deliver("U.a", "U.a:2")
		r.expectStored("1 2 2")
		r.update(renaming("y"))
		r.expectConsumers("U.a")
		r.update(renaming("z", "y"))
		r.expectConsumers("U.a", "U.a")
		r.update(renaming())
		r.expectConsumers()
	})
}

func TestSourceThatStaysMakesItsOwnCopies(t *testing.T) {
	withRig(t, true, func(r *rig) {
		r.update(sourcing("U.a", "U.*"))
		r.deliver("U.a", "U.a:1")
		r.update(sourcing("U.*"))
		r.deliver("U.*", "U.a:1")
		r.expectStored("1 1")
		r.expectConsumers("U.*")
	})
}

func TestNewSourceOfALimitsStreamCopiesNothingAgain(t *testing.T) {
	withRig(t, false, func(r *rig) {
		r.update(sourcing("U.a"))
		r.deliver("U.a", "U.a:1")
		r.update(sourcing("U.*"))
		r.deliver("U.*", "U.a:1", "U.b:2")
		r.expectStored("1 2")
		r.expectConsumers("U.*")
	})
}

func TestMirrorThatBecomesASourceHandsItsMessagesOver(t *testing.T) {
	withRig(t, true, func(r *rig) {
		r.update(&api.StreamConfig{Name: "D", Mirror: &api.StreamSource{Name: "U", FilterSubject: "U.a"}})
		r.deliver("U.a", "U.a:1")
		r.refuse("CREATE")
		r.update(sourcing("U.a"))
		r.expectConsumers("U.a")
		r.refuse("")
		elapse(5 * time.Second)
		r.expectConsumers("U.a")
		r.deliver("U.a", "U.a:1", "U.a:2")
		r.expectStored("1 2")
	})
}

func TestSourceGoesOnAfterAFailedUpdate(t *testing.T) {
	withRig(t, true, func(r *rig) {
		r.update(sourcing("U.a"))
		r.deliver("U.a", "U.a:1")
		refused := errors.New("refused")
		replacement, err := r.set.BeginReplacement(r.t.Context(), sourcing("U.*"))
		r.check(err)
		err = replacement.Abort(refused)
		if !errors.Is(err, refused) {
			r.t.Fatalf("the update has ended with %v", err)
		}
		elapse(time.Second)
		r.deliver("U.a", "U.a:1", "U.a:2")
		r.expectStored("1 2")
		r.expectConsumers("U.a")
	})
}

func TestFullStreamHasOneEphemeralConsumerAllTheTime(t *testing.T) {
	withRig(t, false, func(r *rig) {
		r.update(sourcing("U.a"))
		r.full.Store(true)
		for range 3 {
			r.deliver("U.a", "U.a:1")
			r.expectConsumers("U.a")
			elapse(1500 * time.Millisecond)
			r.expectConsumers("U.a")
		}
		r.full.Store(false)
		r.deliver("U.a", "U.a:1")
		r.expectStored("1")
		r.set.StreamDeleted()
		r.expectConsumers()
	})
}

func TestCopyOnItsWayDuringAnEditIsNotMadeAgain(t *testing.T) {
	withRig(t, true, func(r *rig) {
		r.update(sourcing("U.a"))
		r.deliver("U.a", "U.a:1")
		r.slow.Store(true)
		r.deliver("U.a", "U.a:2")
		r.slow.Store(false)
		r.update(sourcing("U.*"))
		r.deliver("U.*", "U.a:2", "U.b:3")
		r.expectStored("1 2 3")
	})
}
