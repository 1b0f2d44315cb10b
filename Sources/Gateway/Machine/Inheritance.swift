internal import ApusJSONText

/// How a new version gets its metadata and rules: from the submission, the previous version and the
/// subject's settings.
struct Inheritance {
    private let defaults: Annotations
    private let overrides: Annotations

    init(_ config: JSONMembers) throws(RegistryError) {
        defaults = try Annotations(
            metadata: config["defaultMetadata"], ruleSet: config["defaultRuleSet"])
        overrides = try Annotations(
            metadata: config["overrideMetadata"], ruleSet: config["overrideRuleSet"])
    }

    var hasSettings: Bool { defaults != Annotations() || overrides != Annotations() }

    func applied(to given: Annotations, after previous: Annotations?) -> Annotations {
        var own = given
        own.metadata = own.metadata ?? previous?.metadata
        own.ruleSet = own.ruleSet ?? previous?.ruleSet
        return defaults.overridden(by: own).overridden(by: overrides)
    }
}
