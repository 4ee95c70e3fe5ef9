package image

import "slices"

// sorted is a list of values with unique keys, in key order. It is split into chunks, so that inserting is cheap.
type sorted[K, V any] struct {
	key     func(V) K
	compare func(a, b K) int
	chunks  [][]V // none is empty
}

const chunkSize = 512

// chunk returns the index of the chunk that holds a key, or would hold it.
func (s *sorted[K, V]) chunk(key K) int {
	i, found := slices.BinarySearchFunc(s.chunks, key, func(c []V, key K) int { return s.compare(s.key(c[0]), key) })
	if !found && i > 0 {
		i--
	}
	return i
}

func (s *sorted[K, V]) find(chunk []V, key K) (int, bool) {
	return slices.BinarySearchFunc(chunk, key, func(v V, key K) int { return s.compare(s.key(v), key) })
}

// insert adds a value, or replaces the one with the same key.
func (s *sorted[K, V]) insert(v V) {
	if len(s.chunks) == 0 {
		s.chunks = append(s.chunks, []V{v})
		return
	}
	key := s.key(v)
	c := s.chunk(key)
	i, found := s.find(s.chunks[c], key)
	if found {
		s.chunks[c][i] = v
		return
	}
	chunk := slices.Insert(s.chunks[c], i, v)
	s.chunks[c] = chunk
	if len(chunk) > chunkSize {
		half := slices.Clone(chunk[chunkSize/2:])
		s.chunks[c] = slices.Delete(chunk, chunkSize/2, len(chunk))
		s.chunks = slices.Insert(s.chunks, c+1, half)
	}
}

// remove removes the value of a key, if there is one.
func (s *sorted[K, V]) remove(key K) {
	if len(s.chunks) == 0 {
		return
	}
	c := s.chunk(key)
	i, found := s.find(s.chunks[c], key)
	if !found {
		return
	}
	s.chunks[c] = slices.Delete(s.chunks[c], i, i+1)
	if len(s.chunks[c]) == 0 {
		s.chunks = slices.Delete(s.chunks, c, c+1)
	}
}

// from visits the values from a key on, until visit reports false.
func (s *sorted[K, V]) from(key K, visit func(V) bool) {
	if len(s.chunks) == 0 {
		return
	}
	c := s.chunk(key)
	i, _ := s.find(s.chunks[c], key)
	for ; c < len(s.chunks); c, i = c+1, 0 {
		for _, v := range s.chunks[c][i:] {
			if !visit(v) {
				return
			}
		}
	}
}
