package platforms

func helper() { onlyOnLinux() }
