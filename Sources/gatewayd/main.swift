internal import ApusGateway
internal import Glibc

exit(GatewayProcess.run(arguments: CommandLine.arguments))
