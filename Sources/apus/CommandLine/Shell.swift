internal import ApusArguments
internal import ApusPrimitives
internal import ApusSecurity

/// What a command gets from outside. Used by one thread.
struct Shell {
    var files: any FileSystem
    let input: Input
    let output: Output
    let errors: Output
    /// What relative paths start from.
    let workingDirectory: String
    /// What the environment says of where the cluster is.
    var bootstrapServers: String?
    /// `KAFKA_OPTS`, which may name a JAAS file.
    var javaOptions = JavaOptions("")
    /// The environment, for the credentials of buckets and for proxies.
    var variables: [String: String] = [:]
    /// Whether whatever goes on for long is to come to its end.
    var stop = StopRequest()
    /// Where the user's client settings are. The file need not exist.
    var profile: String?
    /// Asks the person at the terminal for one line; nil if standard input is no terminal.
    var ask: ((_ question: String, _ hidesAnswer: Bool) -> String?)?
    /// Whether standard error is a terminal that can rewrite a line.
    var showsProgress = false
    /// Whether a process holds a lock on a file.
    var isLocked: (_ path: String) -> Bool = { _ in false }

    /// Says in one line why a command line is refused, and where its help is.
    func refuse(_ reason: String, _ command: String) -> ExitCode {
        errors.write("\(reason.printable) (\(command) --help says more)\n")
        return .usage
    }

    /// Refuses a word that is none of `words`.
    func refuse(unknown word: String, in command: String, among words: [String]) -> ExitCode {
        let meant = word.suggestion(among: words)
        let advice = meant.isEmpty ? "; use one of \(words.joined(separator: ", "))" : meant
        return refuse("\(command): there is no command \"\(word)\"\(advice)", command)
    }

    /// A path without `.` and `..` at its end, so that its last part is the directory's own name,
    /// and without slashes at its end. Others stay as they were given.
    func plain(_ path: String) -> String {
        var path = path
        while path.utf8.count > 1, path.hasSuffix("/") { path.removeLast() }
        let last = path.split(separator: "/").last
        guard last == "." || last == ".." else { return path }
        var parts: [Substring] = []
        let absolute = path.hasPrefix("/") ? path : workingDirectory + "/" + path
        for part in absolute.split(separator: "/") {
            switch part {
            case ".": break
            case "..": _ = parts.popLast()
            default: parts.append(part)
            }
        }
        return "/" + parts.joined(separator: "/")
    }
}
