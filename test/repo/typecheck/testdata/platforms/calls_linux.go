package platforms

func onlyOnLinux() {}
