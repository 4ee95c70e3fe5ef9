package fuel

// A goroutine may resume in the middle of a function, for which WebAssembly has no instruction. So Go's compiler wraps
// the blocks of each function in a loop that begins with a jump table:
//
//	loop block block block ...
//	local.get 0; br_table ...                    enters the block whose number the local holds
//	end ...; end ...; end ...                    the blocks
//	i32.const 7; local.set 0; br (to the loop)   in one of them: goes on with block 7
//
// Processors predict such a table poorly, which makes it the most expensive part of a short function. So the pass turns
// a jump to a later block into a direct branch. It also adds a branch for 0, the normal entry of a function, before the
// table. The guest's behaviour does not change.

// A pattern is the state of matching the last instructions against that shape.
type pattern uint8

const (
	patternNone    pattern = iota
	patternBlocks          // a loop followed only by blocks
	patternChoice          // then local.get
	patternNumber          // i32.const
	patternNumbers         // several in a row
	patternJump            // then local.set
)

// follow returns the pattern after the instruction at start.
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

// A jumpTable is the br_table at the start of a loop. The loop's frame and those of the blocks around the table share
// it.
type jumpTable struct {
	local  uint32 // holds the index
	frames []int  // the target for each index; the last is the default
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
		b.points = append(b.points, point{
			at: start, kind: pointTable, local: b.local, number: uint32(innermost - table.frames[0]),
		})
	}
}

// branch reads the label of a br, and replaces it with a direct one if possible.
func (b *body) branch(before pattern) {
	start := b.at
	label := b.u32()
	if direct, found := b.direct(label); found && before == patternJump {
		label = direct
		b.points = append(b.points, point{at: start, kind: pointLabel, number: label, until: b.at})
	}
	b.target(start, label)
}

// direct resolves a branch to label through its jump table, given that the last i32.const was stored in the last local.
// It reports false if label has no table, or if the table's target is not one of its blocks that enclose this point.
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
