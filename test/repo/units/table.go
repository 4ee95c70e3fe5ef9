package main

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// tier says which run includes a unit.
type tier string

const (
	gate   tier = "gate"
	full   tier = "full"
	search tier = "search"
)

var tiers = []tier{gate, full, search}

// resultsMode is the mode of the units that read the results of the others.
const resultsMode = "results"

var modes = []string{"plain", "shipped", "race", "simulation", "cross", resultsMode}

// reservedNames have another meaning as arguments of .ci/run, or among the logs.
var reservedNames = []string{"gate", "full", "search", "list", "stress", "units"}

// unit is a row of the table, or one of its shards.
type unit struct {
	tier                      tier
	row, mode, tools, command string
	shard, shards             int // the first shard is 1
}

func (u unit) name() string {
	if u.shards == 1 {
		return u.row
	}
	return fmt.Sprint(u.row, ".", u.shard)
}

func (u unit) isNamed(name string) bool { return name == u.row || name == u.name() }

var seedCount = regexp.MustCompile(`\bTRELLIS_SIMULATION_SEEDS=(\d{1,9})\b`)

// seeds returns how many seeds one run of a search uses.
func (u unit) seeds() int64 {
	match := seedCount.FindStringSubmatch(u.command)
	if match == nil {
		return 1
	}
	count, _ := strconv.ParseInt(match[1], 10, 64) // the pattern admits only numbers
	return count
}

func parseTable(text string) ([]unit, error) {
	var rows []unit
	for i, line := range strings.Split(strings.TrimPrefix(text, "\ufeff"), "\n") {
		words := strings.Fields(line)
		if len(words) == 0 || strings.HasPrefix(words[0], "#") {
			continue
		}
		indented := !strings.HasPrefix(line, words[0])
		if indented && len(rows) > 0 {
			rows[len(rows)-1].command += " " + strings.Join(words, " ")
			continue
		}
		row, err := parseRow(words)
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", i+1, err)
		}
		rows = append(rows, row)
	}
	if len(rows) == 0 {
		return nil, errors.New("there are no units")
	}
	return divideIntoShards(rows)
}

var rowName = regexp.MustCompile(`^([a-z][a-z0-9.-]*)(?:/([1-9]\d?))?$`)

func parseRow(words []string) (unit, error) {
	if len(words) < 5 {
		return unit{}, errors.New("want a tier, a name, a mode, tools and a command")
	}
	name := rowName.FindStringSubmatch(words[1])
	switch {
	case !slices.Contains(tiers, tier(words[0])):
		return unit{}, fmt.Errorf("the tier %q is none of %v", words[0], tiers)
	case name == nil:
		return unit{}, fmt.Errorf("the name %q is not like storage or clusters/2, with up to 99 shards", words[1])
	case slices.Contains(reservedNames, name[1]):
		return unit{}, fmt.Errorf("the name %q is reserved", name[1])
	case !slices.Contains(modes, words[2]):
		return unit{}, fmt.Errorf("the mode %q is none of %v", words[2], modes)
	}
	shards, _ := strconv.Atoi(name[2]) // 0 without a number
	return unit{
		tier: tier(words[0]), row: name[1], mode: words[2], tools: words[3], command: strings.Join(words[4:], " "),
		shards: max(shards, 1),
	}, nil
}

func divideIntoShards(rows []unit) ([]unit, error) {
	var units []unit
	for _, u := range rows {
		earlier := units
		for u.shard = 1; u.shard <= u.shards; u.shard++ {
			clashes := func(other unit) bool { return other.isNamed(u.row) || other.isNamed(u.name()) }
			if slices.ContainsFunc(earlier, clashes) {
				return nil, fmt.Errorf("the name %q is used twice", u.row)
			}
			units = append(units, u)
		}
	}
	return units, nil
}
