internal import ApusAdministration
internal import ApusClient
internal import ApusPrimitives
internal import ApusSchemaClient

/// What a command that speaks to a cluster works with. Used by one task.
final class ClusterSession: AdminSession {
    let cluster: Cluster
    let shell: Shell
    let usesJSON: Bool
    /// The client's properties. Their file may be a pipe, which cannot be read again.
    var clientSettings: [String: String] = [:]
    /// When all that is asked of the cluster has to be done, but for records that are read and
    /// written, which have their own time.
    private(set) var deadline: MonotonicTime
    /// The last thing of which it was said that it does not exist.
    private var missing: ClientError.Subject?

    init(cluster: Cluster, shell: Shell, usesJSON: Bool) {
        self.cluster = cluster
        self.shell = shell
        self.usesJSON = usesJSON
        deadline = cluster.deadline
    }

    var admin: Admin { Admin(cluster, by: deadline) }
    var output: Output { shell.output }

    /// Writes a line to standard error at once, after all output so far.
    func note(_ sentence: String) {
        output.flush()
        shell.errors.write("apus: \(sentence.printable)\n")
        shell.errors.flush()
    }

    /// Says on standard error why something was not done; returns the code to end with.
    func say(_ error: any Error) -> ExitCode {
        let known = error as? ClientError
        let registry = error as? SchemaRegistryError
        note(known?.sentence ?? registry?.sentence ?? "\(error)")
        if case .missing(let subject)? = known { missing = subject }
        let isRegistryAway = registry?.kind == .unavailable
        return known?.isUnreachable == true || isRegistryAway ? .unreachable : .failed
    }

    /// Names the topic or group that was probably meant, if one was missing.
    func suggestName() async {
        let name: String
        let names: [String]?
        switch missing {
        case .topic(let topic)?:
            name = topic
            names = try? await cluster.describe(topics: nil, by: deadline).topics.map(\.name)
        case .group(let group)?:
            name = group
            names = try? await admin.listGroups().groups.map(\.id)
        default: return
        }
        // Any two short names are near each other.
        guard name.count > 3, let meant = NearestName.find(name, among: names ?? []), meant != name
        else { return }
        note("did you mean \"\(meant)\"?")
    }

    /// Asks the person at the terminal; nil if there is none. Their time does not count as the cluster's.
    func ask(_ question: String, hidesAnswer: Bool = false) -> String? {
        output.flush()
        defer { restartTimeout() }
        return shell.ask?(question.printable, hidesAnswer)
    }

    func restartTimeout() { deadline = cluster.deadline }

    /// Pauses before another try. Returns false if there is no time for one.
    func pauseForRetry() async -> Bool {
        guard cluster.clock.monotonic().adding(milliseconds: 250) < deadline else { return false }
        await cluster.pause(milliseconds: 100)
        return true
    }

    /// Returns once the cluster answers and has a broker.
    func waitForCluster() async throws {
        var failure = ClientError.invalid("the cluster has no broker; start one")
        repeat {
            do {
                if try await !cluster.describe(topics: [], by: deadline).brokers.isEmpty { return }
            } catch let error as ClientError where error.isUnreachable {
                failure = error
            }
        } while await pauseForRetry() && !shell.stop.isMade
        throw failure
    }

    /// The last line of a command that only showed what it would do.
    func writeDryRun(_ verb: String) {
        if !usesJSON {
            output.write("nothing was changed; the same command with --execute \(verb)\n")
        }
    }
}
