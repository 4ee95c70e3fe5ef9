package store

import (
	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/daemon"
)

// Command returns the command store. It knows the storage drivers that are compiled in.
func Command(drivers daemon.Drivers) *cli.Command {
	return &cli.Command{
		Name:  "store",
		Usage: "inspect, verify, repair, back up and migrate stores",
		Description: `These commands open the stores of a configuration file directly, so stop the server first. ` +
			`Only inspect, backup, restore --stream, declare-lost and move work while it runs. From another ` +
			`store_dir or machine, all commands that only read can open a database store that a server is using.

   trellis store inspect -c server.conf`,
		Commands: []*cli.Command{
			orBackup(inspectCommand(drivers), drivers, printListing),
			orBackup(verifyCommand(drivers), drivers, printVerified),
			repairCommand(drivers),
			declareLostCommand(),
			backupCommand(drivers),
			restoreCommand(drivers),
			putBackCommand(drivers),
			exportCommand(drivers),
			importCommand(drivers),
			migrateCommand(drivers),
			moveCommand(),
			reassignCommand(drivers),
		},
	}
}

func configFlag() cli.Flag {
	return &cli.StringFlag{
		Name:      "c",
		Aliases:   []string{"config"},
		TakesFile: true,
		Required:  true,
		Usage:     "configuration `FILE` with the storage block",
	}
}

func storeFlag() cli.Flag {
	return &cli.StringFlag{Name: "store", Usage: "`NAME` of the store; the default one when not set"}
}

func storeDirFlag() cli.Flag {
	return &cli.StringFlag{Name: "store_dir", TakesFile: true, Usage: "store `DIR`, if the server gets it by a flag"}
}

func hereFlag() cli.Flag {
	return &cli.BoolFlag{Name: "here", Usage: "confirm that this is the server's working directory"}
}
