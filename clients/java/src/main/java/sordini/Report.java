package sordini;

import com.google.gson.JsonObject;
import java.util.List;
import java.util.Map;

/** What the broker saw that may explain a failure. Entries have the fields of the JSON report. */
public final class Report {
    private final JsonObject json;

    Report(JsonObject json) {
        this.json = json;
    }

    /** Records that were stored more than once. */
    public List<Map<String, Object>> storedTwice() {
        return entries("stored_twice");
    }

    /** Offsets that a group received more than once. */
    public List<Map<String, Object>> deliveredTwice() {
        return entries("delivered_twice");
    }

    /** Offsets that a group committed without having received them. */
    public List<Map<String, Object>> committedUndelivered() {
        return entries("committed_undelivered");
    }

    /** Offset commits that the coordinator rejected. */
    public List<Map<String, Object>> rejectedCommits() {
        return entries("rejected_commits");
    }

    /** Transactions that are neither committed nor aborted. */
    public List<Map<String, Object>> openTransactions() {
        return entries("open_transactions");
    }

    /** Faults that fired. */
    public List<Map<String, Object>> faults() {
        return entries("faults");
    }

    /** Faults that never fired. */
    public List<Map<String, Object>> unfiredFaults() {
        return entries("unfired_faults");
    }

    /** The whole report, for people. */
    public String text() {
        return Json.text(json, "text");
    }

    @Override
    public String toString() {
        return text();
    }

    private List<Map<String, Object>> entries(String name) {
        return json.getAsJsonArray(name).asList().stream().map(Json::toMap).toList();
    }
}
