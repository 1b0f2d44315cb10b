internal import ApusGateway
internal import ApusPrimitives

PosixProcess.exit(GatewayProcess.run(arguments: CommandLine.arguments))
