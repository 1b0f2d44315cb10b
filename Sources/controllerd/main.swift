internal import ApusDaemon
internal import Glibc

exit(NodeProcess.run(.controllerd, arguments: CommandLine.arguments))
