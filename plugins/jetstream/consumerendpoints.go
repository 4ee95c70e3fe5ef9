package jetstream

import (
	"bytes"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// createConsumer answers CONSUMER.CREATE: a consumer without a name in the subject, with one, or with a name and a
// filter.
func (r *request) createConsumer(answer *api.ConsumerResponse) error {
	target := api.ConsumerTarget{Stream: r.args[0]}
	if len(r.args) > 1 {
		target.Name = r.args[1]
	}
	if len(r.args) > 2 {
		target.Filter = r.args[2]
	}
	return r.createTarget(target, answer)
}

// createDurable answers CONSUMER.DURABLE.CREATE.
func (r *request) createDurable(answer *api.ConsumerResponse) error {
	return r.createTarget(api.ConsumerTarget{Stream: r.args[0], Name: r.args[1], Durable: true}, answer)
}

func (r *request) createTarget(target api.ConsumerTarget, answer *api.ConsumerResponse) error {
	var asked api.ConsumerCreateRequest
	if err := r.decode(&asked); err != nil {
		return err
	}
	if err := target.Apply(&asked); err != nil {
		return err
	}
	s, err := r.stream()
	if err != nil {
		return err
	}
	if asked.Config.Direct || asked.Config.Sourcing {
		if err := r.identify(s); err != nil {
			return err
		}
	}
	var info *api.ConsumerInfo
	if asked.Config.Direct && asked.Config.Sourcing && asked.Config.Name != "" {
		info, err = s.consumers.source(r, &asked)
	} else {
		info, err = s.consumers.create(r, &asked)
	}
	if err != nil {
		return clientError(err, api.ErrConsumerCreate)
	}
	answer.ConsumerInfo = described(info)
	return nil
}

// described is an info as answers about one consumer have it.
func described(info *api.ConsumerInfo) *api.ConsumerInfo {
	info.Config = info.Config.Described(broker.NATSVersion)
	return info
}

// consumer returns the consumer that the arguments name.
func (r *request) consumer() (*consumer, error) {
	s, err := r.stream()
	if err != nil {
		return nil, err
	}
	return s.consumers.get(r.args[1])
}

// consumerInfo answers CONSUMER.INFO.
func (r *request) consumerInfo(answer *api.ConsumerResponse) error {
	if !api.Blank(r.body) {
		return api.ErrNotEmptyRequest
	}
	c, err := r.consumer()
	if err != nil {
		return err
	}
	answer.ConsumerInfo = described(c.info())
	return nil
}

// deleteConsumer answers CONSUMER.DELETE.
func (r *request) deleteConsumer(answer *api.SuccessResponse) error {
	if !api.Blank(r.body) {
		return api.ErrNotEmptyRequest
	}
	s, err := r.stream()
	if err != nil {
		return err
	}
	answer.Success = true
	if found, err := s.consumers.discard(r, r.args[1]); found {
		return err
	}
	c, err := s.consumers.get(r.args[1])
	if err != nil {
		return err
	}
	return s.consumers.delete(r, c)
}

// consumerNames answers CONSUMER.NAMES.
func (r *request) consumerNames(answer *api.ConsumerNamesResponse) error {
	some, page, err := r.someConsumers(namesLimit)
	answer.Page, answer.Consumers = page, make([]string, len(some))
	for i, c := range some {
		answer.Consumers[i] = c.name
	}
	return err
}

// listConsumers answers CONSUMER.LIST.
func (r *request) listConsumers(answer *api.ConsumerListResponse) error {
	some, page, err := r.someConsumers(listLimit)
	answer.Page, answer.Consumers = page, make([]*api.ConsumerInfo, len(some))
	for i, c := range some {
		answer.Consumers[i] = c.info()
	}
	if err == nil {
		s, err := r.stream()
		if err != nil {
			return err
		}
		answer.Offline = s.consumers.offlineReasons()
		answer.Missing = slices.Sorted(maps.Keys(answer.Offline))
	}
	return err
}

// someConsumers returns a page of the consumers that a request asks for.
func (r *request) someConsumers(limit int) ([]*consumer, api.Page, error) {
	var asked api.ConsumerPageRequest
	if err := r.options(&asked); err != nil {
		return nil, api.Page{}, err
	}
	s, err := r.stream()
	if err != nil {
		return nil, api.Page{}, err
	}
	all := s.consumers.listed()
	offset := min(max(asked.Offset, 0), len(all))
	return all[offset:min(offset+limit, len(all))], api.Page{Total: len(all), Offset: offset, Limit: limit}, nil
}

// pauseConsumer answers CONSUMER.PAUSE.
func (r *request) pauseConsumer(answer *api.ConsumerPauseResponse) error {
	var asked api.ConsumerPauseRequest
	if err := r.options(&asked); err != nil {
		return err
	}
	c, err := r.consumer()
	if err != nil {
		return err
	}
	until := asked.PauseUntil.UTC()
	if err := c.stream.consumers.pause(r, c, until); err != nil {
		return clientError(err, api.ErrConsumerStoreFailed)
	}
	answer.PauseUntil = until
	if now := time.Unix(0, c.stream.now()); now.Before(until) {
		answer.Paused, answer.PauseRemaining = true, until.Sub(now)
	}
	return nil
}

// unpinClient answers CONSUMER.UNPIN.
func (r *request) unpinClient(*api.Response) error {
	var asked api.ConsumerUnpinRequest
	if err := json.Unmarshal(r.body, &asked); err != nil {
		return api.ErrInvalidJSON.With(err)
	}
	switch {
	case asked.Group == "":
		return api.ErrInvalidJSON.With(errors.New("consumer group not specified"))
	case !api.ValidPriorityGroup(asked.Group):
		return api.ErrConsumerInvalidGroupName
	}
	c, err := r.consumer()
	if err != nil {
		return err
	}
	return c.unpin(asked.Group)
}

// resetConsumer answers CONSUMER.RESET.
func (r *request) resetConsumer(answer *api.ConsumerResetResponse) error {
	var asked api.ConsumerResetRequest
	if len(bytes.TrimSpace(r.body)) > 0 {
		if err := json.Unmarshal(r.body, &asked); err != nil {
			return api.ErrInvalidJSON.With(err)
		}
	}
	c, err := r.consumer()
	if err != nil {
		return err
	}
	if answer.Sequence, err = c.stream.consumers.reset(r, c, asked.Sequence); err != nil {
		return err
	}
	answer.ConsumerInfo = described(c.info())
	return nil
}

// knownConsumer has nothing answered about a consumer that is not there.
func knownConsumer(answer func(*request) api.Answer) func(*request) api.Answer {
	return func(r *request) api.Answer {
		if r.account != nil {
			if _, err := r.consumer(); err != nil {
				return nil
			}
		}
		return answer(r)
	}
}
