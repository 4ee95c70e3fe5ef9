package intake

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
)

func TestEverySettingIsKeptOrClearedWhileAStreamIsFilled(t *testing.T) {
	t.Parallel()
	var never []Fill
	always := []Fill{Load, Follow, FollowInOrder}
	clearedBy := map[string][]Fill{
		"MaxMessages": always, "MaxBytes": always, "DiscardNew": always, "DiscardNewPerSubject": always,
		"Sealed": always, "FirstSequence": always,
		"MaxPerSubject": {Load, Follow},
		"Retention":     {Load}, "MaxAge": {Load}, "Marker": {Load},
		"Deferred": {Follow, FollowInOrder},
		"Store":    never, "Duplicates": never, "Created": never, "Expiring": never, "Overhead": never,
		"HeaderOverhead": never, "Compress": never, "KeepNewest": never, "Importing": never, "Origin": never,
	}
	full := engine.Settings{
		Store: "s", Retention: engine.Interest, MaxMessages: 1, MaxBytes: 2, MaxPerSubject: 3, MaxAge: 4,
		DiscardNew: true, DiscardNewPerSubject: true, Duplicates: 5, FirstSequence: 6, Created: time.Unix(7, 0),
		Expiring: true, Marker: 8, Overhead: 9, HeaderOverhead: 10, Compress: true, Deferred: true, Sealed: true,
		KeepNewest: true, Importing: true, Origin: "o",
	}
	for field, before := range reflect.ValueOf(full).Fields() {
		clearing, decided := clearedBy[field.Name]
		if !decided || before.IsZero() {
			t.Errorf("%s: clear it in Fill.Settings if it can reject or remove a message, and add it here", field.Name)
			continue
		}
		for _, fill := range always {
			want := before
			if slices.Contains(clearing, fill) {
				want = reflect.Zero(field.Type)
			}
			got := reflect.ValueOf(fill.Settings(full)).FieldByIndex(field.Index)
			if !reflect.DeepEqual(got.Interface(), want.Interface()) {
				t.Errorf("%s is %v in fill %d, want %v", field.Name, got, fill, want)
			}
		}
	}
}

func TestOnlyAStreamThatFollowsAnotherIsImporting(t *testing.T) {
	t.Parallel()
	for fill, want := range map[Fill]bool{Load: false, Follow: true, FollowInOrder: true} {
		if got := fill.Settings(engine.Settings{}).Importing; got != want {
			t.Errorf("fill %d: Importing is %v", fill, got)
		}
	}
}
