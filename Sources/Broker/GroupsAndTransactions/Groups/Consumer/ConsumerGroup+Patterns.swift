internal import ApusMetadata
internal import ApusPatterns
internal import ApusPrimitives
internal import ApusWireProtocol

/// How current a group's list of topics for one pattern is. Offsets are the cluster's `topicsChanged`.
enum PatternState: Sendable {
    /// `rules` is the digest of the ACLs that filtered the topics; nil without an authorizer.
    case matched(Offset, rules: UInt64?, at: MonotonicTime)
    /// Any search from this change on will do. Else a cluster whose topics change all the time
    /// would never have one that is new enough.
    case waiting(since: Offset)

    /// How long matching again waits, in milliseconds: topics often come in numbers.
    private static let interval: Int64 = 10_000

    func isDue(_ context: ConsumerContext) -> Bool {
        guard case .matched(let topics, let rules, let time) = self else { return true }
        return (topics != context.cluster.topicsChanged || rules != context.rulesDigest)
            && context.now.monotonic.milliseconds(since: time) >= Self.interval
    }

    var waitingSince: Offset? {
        if case .waiting(let since) = self { since } else { nil }
    }
}

/// Subscriptions by pattern. A heartbeat spends one slice of work on them. What takes longer goes to
/// the shard's `PatternSearches`. Meanwhile a pattern keeps the topics that it has; a new one has none.
///
/// With an authorizer, a pattern matches only the topics that a subscriber may describe: see
/// `SubscriberRights`.
extension ConsumerGroup {
    /// Throws for a pattern that is not valid, or that its first search found too expensive.
    func checkPattern(_ text: String, isNew: Bool, _ context: ConsumerContext) throws(Refusal) {
        do throws(TopicPatternError) {
            if isNew { _ = try TopicPattern(text) }
            if image.patterns[text] == nil, result(for: text, context)?.outcome == .tooExpensive {
                throw TopicPatternError("matching it against all topics takes too long")
            }
        } catch {
            throw Refusal(
                .invalidRegularExpression,
                "SubscribedTopicRegex `\(text.prefix(200))` is not a valid regular expression: \(error)."
            )
        }
    }

    /// Whether this member's request has a pattern to match again.
    func hasDuePattern(for member: ConsumerProfile, _ context: ConsumerContext) -> Bool {
        patternStates.contains {
            context.mayMatch($0.key.text, for: member) && $0.value.isDue(context)
        }
    }

    /// Writes what new and due patterns match, as far as that is known, and forgets unused ones.
    func matchPatterns(
        for change: ConsumerChange, hasNewRights: Bool, _ context: ConsumerContext,
        _ draft: inout ConsumerDraft
    ) -> ConsumerTopicCheck {
        draft.forgetUnusedPatterns()
        var check = ConsumerTopicCheck(topics: context.cluster.topicsChanged)
        var budget = PatternSearch.slice
        for pattern in draft.image.usedPatterns.sortedTexts {
            let (known, state) = (draft.image.patterns[pattern]?.topics, patternStates[pattern])
            guard context.mayMatch(pattern, for: change.profile) else {
                check.patterns[pattern] = state ?? .waiting(since: check.topics)
                continue
            }
            if known != nil, !hasNewRights, state?.isDue(context) == false {
                check.patterns[pattern] = state
                continue
            }
            check.patterns[pattern] = .waiting(since: state?.waitingSince ?? check.topics)
            // Many groups may have joined before the first of them took any memory.
            if known == nil, context.isMemoryUsedUp { continue }
            guard let result = result(for: pattern, context) ?? search(pattern, context, &budget)
            else {
                check.searches.append(pattern)
                continue
            }
            if case .topics(let all) = result.outcome {
                let topics = visible(all, of: pattern, to: change.member, in: draft.image, context)
                if topics != known {
                    let resolved = ConsumerGroupImage.ResolvedPattern(
                        topics: topics, version: result.topicsChanged, time: context.now.stamp)
                    draft.write(.consumerGroup(id, pattern: pattern, resolved: resolved))
                }
            }
            // A pattern that has become too expensive keeps its topics. A new one is refused.
            if draft.image.patterns[pattern] != nil {
                check.patterns[pattern] = .matched(
                    result.topicsChanged, rules: context.rulesDigest, at: context.now.monotonic)
            }
        }
        return check
    }

    /// The shard's result, if it is new enough.
    private func result(for pattern: String, _ context: ConsumerContext) -> PatternSearches.Result?
    {
        let oldest = patternStates[pattern]?.waitingSince ?? context.cluster.topicsChanged
        return context.searchResults[pattern].flatMap { $0.topicsChanged >= oldest ? $0 : nil }
    }

    /// Searches at once; nil if the budget is too small, or was too small the last time.
    private func search(
        _ pattern: String, _ context: ConsumerContext, _ budget: inout Int
    ) -> PatternSearches.Result? {
        guard patternStates[pattern]?.waitingSince == nil,
            PatternSearch.cost(ofReading: pattern) < budget
        else { return nil }
        var search = PatternSearch(for: pattern, in: context.cluster.topicIDs.keys, budget: &budget)
        return search.advance(budget: &budget).map {
            .init(outcome: $0, topicsChanged: context.cluster.topicsChanged)
        }
    }
}

extension ConsumerContext {
    fileprivate var rulesDigest: UInt64? { access?.image.accessRules.digest }

    /// Only a subscriber's rights count for a pattern. A classic member's request does not carry any.
    fileprivate func mayMatch(_ pattern: String, for member: ConsumerProfile) -> Bool {
        member.classic == nil
            && (access == nil || member.subscription.pattern?.exact == pattern.exact)
    }
}

extension ConsumerDraft {
    mutating func forgetUnusedPatterns() {
        let used = image.usedPatterns
        for pattern in image.patterns.keys.sortedTexts where !used.contains(pattern) {
            write(.consumerGroup(image.id, pattern: pattern, resolved: nil))
        }
    }
}
