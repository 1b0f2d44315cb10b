/// What a member of a share group says of a record, with Kafka's numbers.
enum AcknowledgeType: Int8, Sendable {
    case gap, accept, release, reject, renew
}
