package kaas.tests;

import java.io.FileInputStream;
import java.security.cert.CertificateFactory;
import java.security.cert.X509Certificate;

/** Prints the subject of each certificate in a file, as Kafka sees it. */
public final class Subjects {
  public static void main(String[] arguments) throws Exception {
    for (var one : CertificateFactory.getInstance("X.509").generateCertificates(new FileInputStream(arguments[0]))) {
      System.out.write((((X509Certificate) one).getSubjectX500Principal().getName() + "\n").getBytes("UTF-8"));
    }
  }
}
