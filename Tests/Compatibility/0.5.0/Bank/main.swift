let arguments = CommandLine.arguments
if arguments.count == 3, arguments[1] == "work" {
    try await Trial.work(in: arguments[2])
} else if arguments.count == 3, arguments[1] == "audit" {
    try await Trial.audit(in: arguments[2])
} else {
    try await tour()
}
