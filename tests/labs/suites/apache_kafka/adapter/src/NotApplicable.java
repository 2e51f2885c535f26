package kaas.adapter;

/** The test needs something that kaas does not have. This is an Error, so that the tests' retry loops let it pass. */
final class NotApplicable extends Error {
    private NotApplicable(String kind, String what) {
        super(what);
        RunningTest.excuse(kind, what);
    }

    /** The test reaches into a part of Kafka's broker or controller. */
    static NotApplicable internals(String what) {
        return new NotApplicable("internals", what);
    }

    /** The test needs a feature that docs/reference/limits.md lists as missing. */
    static NotApplicable missingFeature(String what) {
        return new NotApplicable("missing feature", what);
    }
}
