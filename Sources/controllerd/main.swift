internal import ApusDaemon
internal import ApusPrimitives

PosixProcess.exit(NodeProcess.run(.controllerd, arguments: CommandLine.arguments))
