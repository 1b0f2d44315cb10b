package import ApusPrimitives

/// Definitions that run at each start of each instance, old ones beside new ones.
extension Decider {
    /// Throws unless the statements have the same result however often they run. It tries them on a copy of the catalog, up
    /// to the first that needs the registry, so that a faulty file is not applied in part.
    package static func checkForStart(
        _ statements: [SQLStatement], _ catalog: SQLCatalog, _ settings: SessionSettings,
        _ world: World
    ) throws {
        var names: Set<ExactString> = []
        for statement in statements {
            switch statement.kind {
            case .set, .insert: break
            case .connector:
                throw statement.error(
                    "a statement about connectors cannot be among the definitions that run at each start; run it separately"
                )
            case .create(let create):
                if names.insert(create.name.name.declared.exact).inserted { continue }
                throw statement.error(
                    "\(create.name.name.declared) is defined twice; keep only its last definition")
            default:
                throw statement.error(
                    "this statement would run again at each start, which only CREATE, INSERT … SELECT and SET may; run it separately"
                )
            }
        }
        var trial = catalog
        var settings = settings
        for statement in statements {
            _ = try settings.apply(statement)
            guard statement.writes else { continue }
            var decider = Decider(statement, trial, world)
            decider.dialect = settings.dialect
            decider.startScript = statements
            do { try trial.replay(decider.decide().entry?.stored) } catch
                where !(error is SQLError)
            { return }
        }
    }

    func decideAtStart(_ create: Create) throws -> Decision {
        guard let old = catalog.source(create.name.name) else {
            var decision = try decide(create)
            if let sink = decision.entry?.query?.sink, catalog.hasOutlived(statement, of: sink) {
                // It would write its results a second time.
                decision.ifTopicHasRecords = (sink.topic, { skipping(for: sink, "dropped") })
            }
            return decision
        }
        guard statement.repeats(old.text) else {
            return catalog.hasOutlived(statement, of: old)
                ? skipping(for: old, "replaced") : try decide(create)
        }
        // A `*` gains the new columns of its source if it can. Neither that nor the registry may prevent a start.
        return (try? decide(create))
            ?? Decision(subject: old, message: "\(old.title) exists already")
    }

    /// - Parameter fate: what has happened to the statement.
    func skipping(for source: DeclaredSource, _ fate: String) -> Decision {
        Decision(
            subject: source, message: "nothing changes for \(source.title)",
            warning:
                "the statement at line \(statement.place.line) has been \(fate) since, and is skipped; to bring it back, run it separately",
            leavesSubjectMissing: !catalog.sources.contains { $0.name.exact == source.name.exact })
    }

    /// Throws if a new query seems to be a changed or renamed form of one that the script no longer has.
    func requireNoPredecessor(from source: DeclaredSource, into sink: DeclaredSource)
        throws(SQLError)
    {
        guard let startScript else { return }
        for query in catalog.queries
        where query.sink.topic == sink.topic && query.sources.first?.topic == source.topic {
            if startScript.contains(where: { $0.repeats(query.text) }) { continue }
            throw statement.error(
                "\(query.id) writes from \(source.topic) to \(sink.topic) too, so rows could arrive twice; TERMINATE it, or keep its statement"
            )
        }
    }
}
