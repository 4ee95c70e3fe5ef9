package top

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// panel is the state that keys change: the query, the view and the current prompt.
type panel struct {
	query  query
	view   view
	mode   mode
	input  string // typed so far at a prompt
	notice string // shown until the next key
}

type mode uint8

const (
	showing mode = iota
	helping
	askingSort
	askingLimit
)

// effect is what the screen must do after a key.
type effect uint8

const (
	redraw effect = iota
	reload        // the query has changed
	quit
)

// Control keys.
const (
	keyInterrupt = 3
	keyBackspace = 8
	keyEnter     = '\r'
	keyNewline   = '\n'
	keyEscape    = 27
	keyDelete    = 127
)

// press handles a key.
func (p *panel) press(key byte) effect {
	p.notice = ""
	if key == keyInterrupt {
		return quit
	}
	switch p.mode {
	case askingSort, askingLimit:
		return p.answer(key)
	case helping:
		p.mode = showing
		return redraw
	}
	switch key {
	case 'q':
		return quit
	case 'o':
		p.mode, p.input = askingSort, ""
	case 'n':
		p.mode, p.input = askingLimit, ""
	case 's':
		p.query.subscriptions = !p.query.subscriptions
		return reload
	case 'd':
		p.view.lookup = !p.view.lookup
	case 'b':
		p.view.raw = !p.view.raw
	case '?', 'h':
		p.mode = helping
	}
	return redraw
}

// answer handles a key at a prompt.
func (p *panel) answer(key byte) effect {
	switch {
	case key == keyEnter || key == keyNewline:
		asked := p.mode
		p.mode = showing
		if asked == askingSort {
			return p.sortBy(p.input)
		}
		return p.limitTo(p.input)
	case key == keyEscape:
		p.mode = showing
	case key == keyBackspace || key == keyDelete:
		p.input = p.input[:max(len(p.input)-1, 0)]
	case key >= ' ':
		p.input += string(rune(key))
	}
	return redraw
}

func (p *panel) sortBy(field string) effect {
	if !slices.Contains(sorts, field) {
		p.notice = fmt.Sprintf("invalid order: %s; valid are %s", field, strings.Join(sorts, ", "))
		return redraw
	}
	p.query.sort = field
	return reload
}

func (p *panel) limitTo(text string) effect {
	limit, err := strconv.Atoi(text)
	if err != nil || limit < 1 {
		p.notice = "invalid limit: " + text
		return redraw
	}
	p.query.limit = limit
	return reload
}

// line returns the status line above the connections: a prompt, a notice, or "".
func (p *panel) line() string {
	switch p.mode {
	case askingSort:
		return fmt.Sprintf("sort by [%s]: %s", p.query.sort, p.input)
	case askingLimit:
		return fmt.Sprintf("limit   [%d]: %s", p.query.limit, p.input)
	}
	return p.notice
}

// help is the page that ? shows.
func help() string {
	return `Command          Description

o<field>         Sort connections by a field, ended by the enter key:
                 ` + strings.Join(sorts[:7], ", ") + `,
                 ` + strings.Join(sorts[7:], ", ") + `.
                 The flag -sort does the same.

n<limit>         Show at most so many connections. Together with an order this
                 is, for example, the connection with most subscriptions:
                 -n 1 -sort subs

s                Show or hide subscriptions.

d                Show names of hosts, or addresses.

b                Show plain numbers, or K, M, G and T.

?                Show this page.

q                Quit.

Press any key to continue...
`
}
