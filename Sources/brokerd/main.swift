internal import ApusDaemon
internal import Glibc

exit(NodeProcess.run(.brokerd, arguments: CommandLine.arguments))
