internal import ApusDaemon
internal import ApusPrimitives

PosixProcess.exit(NodeProcess.run(.brokerd, arguments: CommandLine.arguments))
