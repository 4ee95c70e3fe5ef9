package index

import "math/bits"

// fenwick is a list of counts that gives prefix sums and takes updates in logarithmic time.
type fenwick[T uint32 | uint64] []T

// push appends a count.
func (f *fenwick[T]) push(count T) {
	i := len(*f) + 1
	for step := 1; step < i&-i; step *= 2 {
		count += (*f)[i-step-1]
	}
	*f = append(*f, count)
}

// decrement lowers the count at position i by one.
func (f fenwick[T]) decrement(i int) {
	for i++; i <= len(f); i += i & -i {
		f[i-1]--
	}
}

// prefix returns the sum of the first n counts.
func (f fenwick[T]) prefix(n int) (sum T) {
	for ; n > 0; n &= n - 1 {
		sum += f[n-1]
	}
	return sum
}

// search returns the position of the count that contains the item with a rank, counted from 0, or len(f).
func (f fenwick[T]) search(rank T) (i int) {
	for step := 1 << bits.Len(uint(len(f))); step > 0; step /= 2 {
		if i+step <= len(f) && f[i+step-1] <= rank {
			i += step
			rank -= f[i-1]
		}
	}
	return i
}
