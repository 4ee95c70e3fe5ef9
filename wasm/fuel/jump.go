package fuel

// A goroutine may have to go on in the middle of a function, which WebAssembly has no instruction for. So Go's compiler makes each
// function a loop around all of its blocks, that begins with a table of them:
//
//	loop block block block ...
//	local.get 0; br_table ...                    enters the block whose number the local holds
//	end ...; end ...; end ...                    the blocks
//	i32.const 7; local.set 0; br (to the loop)   in one of them: goes on with block 7
//
// A processor can hardly foresee where a table leads, which makes it the dearest part of short functions. So the pass has a block
// that goes on with a later one branch to that directly; and before the table it puts a branch for 0, where functions are
// entered but for those goroutines. What a guest does stays the same.

// A pattern is how far the last instructions were those of such a function.
type pattern uint8

const (
	patternNone    pattern = iota
	patternBlocks          // a loop, and nothing but blocks behind it
	patternChoice          // then local.get
	patternNumber          // i32.const
	patternNumbers         // several in a row
	patternJump            // then local.set
)

// follow returns the pattern that the instruction at start makes of the one before.
func (b *body) follow(before pattern, op byte, start int) pattern {
	switch {
	case b.err != nil:
	case op == opLoop && b.reader.module[start+1] == typeNothing, op == opBlock && before == patternBlocks:
		return patternBlocks
	case op == opLocalGet && before == patternBlocks:
		return patternChoice
	case op == opI32Const && before != patternNumber && before != patternNumbers:
		return patternNumber
	case op == opI32Const:
		return patternNumbers
	case op == opLocalSet && (before == patternNumber || before == patternNumbers):
		return patternJump
	}
	return patternNone
}

// A jumpTable is the table that a loop begins with. It belongs to the loop's frame and to those of the blocks before the table.
type jumpTable struct {
	local  uint32 // whose value chooses
	frames []int  // that it leads out of or, for a loop, back to: by value, the last one for all larger values
}

// branchByTable reads the labels of the br_table at start.
func (b *body) branchByTable(start int, before pattern) {
	labels := *b.reader
	b.immediate(takesLabels)
	if before != patternChoice || b.err != nil {
		return
	}
	innermost := len(b.frames) - 1
	table := &jumpTable{local: b.local}
	for range labels.count() + 1 {
		table.frames = append(table.frames, innermost-int(labels.u32()))
	}
	loop := innermost
	for b.frames[loop].opcode != opLoop {
		b.frames[loop].table = table
		loop--
	}
	b.frames[loop].table = table
	if b.segment != unreachable {
		b.points = append(b.points, point{at: start, kind: pointTable, local: b.local, number: uint32(innermost - table.frames[0])})
	}
}

// branch reads the label of a br, and finds a better one if there is.
func (b *body) branch(before pattern) {
	start := b.at
	label := b.u32()
	if direct, found := b.direct(label); found && before == patternJump {
		label = direct
		b.points = append(b.points, point{at: start, kind: pointLabel, number: label, until: b.at})
	}
	b.target(start, label)
}

// direct returns the label of the block where a table leads that is reached by a branch to label, after the last i32.const was put into the
// last local. It reports false when no table is reached, and when it leads elsewhere than out of one of its blocks around here.
func (b *body) direct(label uint32) (direct uint32, found bool) {
	innermost := len(b.frames) - 1
	if uint64(label) > uint64(innermost) {
		return 0, false
	}
	loop := b.frames[innermost-int(label)]
	if loop.opcode != opLoop || loop.table == nil || loop.table.local != b.local {
		return 0, false
	}
	to := loop.table.frames[min(uint64(b.numbers[1].value), uint64(len(loop.table.frames)-1))]
	if to > innermost || b.frames[to].opcode != opBlock || b.frames[to].table != loop.table {
		return 0, false
	}
	return uint32(innermost - to), true
}
