/// One thing that a request has changed, or has tried to change. It never holds a secret.
package struct AuditChange: Equatable, Sendable {
    /// Stands for a value that may be a secret.
    package static let hidden = "[hidden]"

    /// A verb, such as `delete`. For a denied request that changes nothing, it is the operation that no ACL allows.
    package var action: String
    /// What `name` is of, such as `topic`.
    package var type: String
    package var name: String?
    /// Set if `name` is of something else, such as a group that has offsets in the topic.
    package var topic: String?
    package var partition: Int32?
    /// The setting, quota or mechanism.
    package var key: String?
    package var from: String?
    package var to: String?
    /// The name of the error; nil after success. An error's message may repeat a secret, so there is none.
    package var error: String?

    package init(
        _ action: String, _ type: String, _ name: String?, topic: String? = nil,
        partition: Int32? = nil, key: String? = nil, from: String? = nil, to: String? = nil
    ) {
        self.action = action
        self.type = type
        self.name = name?.clippedForAudit
        self.topic = topic?.clippedForAudit
        self.partition = partition
        self.key = key?.clippedForAudit
        self.from = from?.clippedForAudit
        self.to = to?.clippedForAudit
    }
}

extension String {
    /// A client chooses most of an event's text, so each piece has at most 512 bytes and an ellipsis.
    var clippedForAudit: String {
        utf8.count <= 512 ? self : String(decoding: utf8.prefix(512), as: UTF8.self) + "…"
    }
}
