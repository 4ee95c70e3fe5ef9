package platforms

func size() int { return 1 << 40 }
