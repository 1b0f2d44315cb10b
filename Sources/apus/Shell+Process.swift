internal import ApusPrimitives

extension Shell {
    /// The streams, terminal and environment of this process.
    static func ofProcess(_ stop: StopRequest) -> Shell {
        func variable(_ name: String) -> String? {
            PosixProcess.variable(name).flatMap { $0.isEmpty ? nil : $0 }
        }
        let folder = variable("XDG_CONFIG_HOME") ?? variable("HOME").map { $0 + "/.config" }
        var shell = Shell(
            files: PosixFileSystem(), input: Input(.standardInput),
            output: Output(.stream(.output)), errors: Output(.stream(.error)),
            workingDirectory: PosixProcess.workingDirectory() ?? ".",
            bootstrapServers: variable(ClusterOptions.variable), stop: stop,
            profile: folder.map { $0 + "/apus/client.properties" },
            isLocked: PosixFileSystem.isLocked)
        shell.variables = PosixProcess.variables()
        shell.output.usesEscapes =
            PosixProcess.writesToTerminal && variable("NO_COLOR") == nil
            && variable("TERM") != "dumb"
        shell.showsProgress =
            StandardErrorLog(minimum: .info).isWatched && variable("TERM") != "dumb"
        if PosixProcess.readsFromTerminal { shell.ask = PosixProcess.askTerminal }
        return shell
    }
}
