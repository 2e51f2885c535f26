package kaas.tests;

import java.util.List;
import java.util.Map;
import java.util.Set;
import javax.security.auth.callback.Callback;
import javax.security.auth.callback.UnsupportedCallbackException;
import javax.security.auth.login.AppConfigurationEntry;
import org.apache.kafka.common.security.auth.AuthenticateCallbackHandler;
import org.apache.kafka.common.security.oauthbearer.OAuthBearerToken;
import org.apache.kafka.common.security.oauthbearer.OAuthBearerTokenCallback;

/** Authenticates with the OAuth token in the JAAS option `password`. Client 2.0 cannot request one itself. */
public final class GivenToken implements AuthenticateCallbackHandler {
  private record Token(String value, Set<String> scope, long lifetimeMs, String principalName, Long startTimeMs)
      implements OAuthBearerToken {}

  private String value;

  @Override
  public void configure(Map<String, ?> settings, String mechanism, List<AppConfigurationEntry> entries) {
    value = (String) entries.get(0).getOptions().get("password");
  }

  @Override
  public void handle(Callback[] callbacks) throws UnsupportedCallbackException {
    if (!(callbacks[0] instanceof OAuthBearerTokenCallback wanted)) throw new UnsupportedCallbackException(callbacks[0]);
    wanted.token(new Token(value, Set.of(), System.currentTimeMillis() + 600_000, "service", null));
  }

  @Override
  public void close() {}
}
