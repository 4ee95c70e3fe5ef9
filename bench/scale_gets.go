package main

import (
	"fmt"
	"time"
)

// getStates returns the states on which gets with a wildcard or a time are measured.
func getStates() []state {
	return []state{eventsState(10), eventsState(100), timesState()}
}

// eventsState has a message on each subject s.DEVICE.eKIND. The gets begin at scattered sequences.
func eventsState(kinds int) state {
	fill := func(s *site) error {
		if err := s.createStream("S", `"subjects":["s.>"]`); err != nil {
			return err
		}
		return s.publish(s.size, 16, func(i int) string { return fmt.Sprintf("s.%d.e%d", i/kinds, i%kinds) })
	}
	return state{name: fmt.Sprintf("events of %d kinds", kinds), size: 40_000, fill: fill, probes: []probe{
		repeated("next message for s.*.e1", func(s *site, i int) error {
			body := fmt.Sprintf(`{"seq":%d,"next_by_subj":"s.*.e1"}`, 1+i*7919%(s.size-kinds+1))
			return s.api("STREAM.MSG.GET.S", body, ".e1")
		}),
	}}
}

// timesState has messages of 128 bytes. The gets ask for times that are scattered over the first half.
func timesState() state {
	var began time.Time
	fill := func(s *site) error {
		if err := s.createStream("S", `"subjects":["s"]`); err != nil {
			return err
		}
		began = time.Now()
		for range 2 {
			s.middle = time.Now()
			if err := s.publish(s.size/2, 128, func(int) string { return "s" }); err != nil {
				return err
			}
		}
		return nil
	}
	return state{name: "times", size: 200_000, fill: fill, probes: []probe{
		repeated("first message after scattered times", func(s *site, i int) error {
			at := began.Add(s.middle.Sub(began) * time.Duration(i*7919%10_000) / 10_000)
			return s.api("STREAM.MSG.GET.S", `{"start_time":"`+at.Format(time.RFC3339Nano)+`"}`, `"seq"`)
		}),
	}}
}
